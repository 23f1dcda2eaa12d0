/** Runs the test suite of franz-go. */
import { testWith } from "../support/requirements.ts";
import { suiteTest } from "./suites/declare.ts";

testWith(...suiteTest("franz-go"));
