import assert from "node:assert/strict";
import { test } from "node:test";

import { check, choose, linesOf, parseTimes, passedIn, printTimes } from "./tiers.mjs";

const quick = linesOf("# why\r\nreal::\r\n\r\n!real::slow\r\nreal::slow::kept\r\n");
const text = "other::a 100 x\nother::b 200 x\nreal::a 1 x\nreal::slow::a 10 x\nreal::slow::kept 20 x\nsuite 50 full\nunit 5 always\n";
const times = parseTimes(text);

test("listed, changed and new tests are chosen", () => {
  const digests = { "real::a": "x", "real::slow::a": "x", "real::slow::kept": "y", "other::a": "x", "other::b": "y", "other::new": "y" };
  assert.deepEqual(Object.fromEntries(choose(quick, times, new Map(Object.entries(digests)))), {
    "real::a": "listed", "real::slow::kept": "listed", "other::b": "changed", "other::new": "changed",
  });
});

test("each tier has a budget", () => {
  assert.deepEqual(check(quick, times, { quick: 26, full: 386 }), { sums: { quick: 26, full: 386 }, problems: [] });
  assert.match(check(quick, times, { quick: 25, full: 386 }).problems.join(), /^the tests of the quick tier take 26 s/);
  assert.match(check(quick, times, { quick: 26, full: 385 }).problems.join(), /^the tests of the full tier take 386 s/);
});

test("a line that names no test is refused", () => {
  assert.match(check(["real::renamed"], times, { quick: 999, full: 999 }).problems.join(), /'real::renamed' names no test/);
  assert.throws(() => parseTimes("<<<<<<< HEAD\n"), /'<<<<<<< HEAD' is not/);
});

test("only tests that have passed are recorded", () => {
  const log = "test a::b ... ok <1.6s>\ntest a::c ... FAILED <2.0s>\ntest a::d ... ignored\ntest a::e - should panic ... ok <0.0s>\n";
  assert.deepEqual(passedIn(log), [["a::b", 2], ["a::e", 0]]);
  assert.equal(printTimes(times), text);
});
