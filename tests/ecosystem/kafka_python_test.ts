/** Runs the test suite of kafka-python. */
import { testWith } from "../support/requirements.ts";
import { suiteTest } from "./suites/declare.ts";

testWith(...suiteTest("kafka-python"));
