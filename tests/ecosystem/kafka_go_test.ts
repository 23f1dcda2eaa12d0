/** Runs the test suite of kafka-go. */
import { testWith } from "../support/requirements.ts";
import { suiteTest } from "./suites/declare.ts";

testWith(...suiteTest("kafka-go"));
