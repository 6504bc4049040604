// Decides which tests `make test` runs, and checks the budgets of both tiers. It does no IO: main.mjs does that.

/** @typedef {{seconds: number, digest: string}} Pass The last recorded pass of a test. */
/** @typedef {Map<string, Pass>} Times */

/** Marks a test that runs on each change: a unit test, a test of the daemon, or a whole part such as a suite. */
export const ALWAYS = "always";
/** Marks a part that only `make test-all` runs. */
export const FULL = "full";

/** @type {(text: string) => string[]} Without comments and empty lines. */
export const linesOf = (text) => text.split("\n").map((line) => line.trim()).filter((line) => line && !line.startsWith("#"));

/** @type {(quick: string[], test: string) => boolean} */
export function isListed(quick, test) {
  const last = quick.findLast((line) => test.startsWith(line.replace(/^!/, "")));
  return last !== undefined && !last.startsWith("!");
}

/** @type {(text: string) => Times} Each line is `TEST SECONDS DIGEST`. */
export function parseTimes(text) {
  return new Map(linesOf(text).map((line) => {
    const [, test, seconds, digest] = /^(\S+) (\d+) (\S+)$/.exec(line) ?? [];
    if (!test) throw new Error(`tests/tiers/times: '${line}' is not 'TEST SECONDS DIGEST'`);
    return [test, { seconds: Number(seconds), digest }];
  }));
}

/** @type {(times: Times) => string} */
export const printTimes = (times) => [...times].map(([test, pass]) => `${test} ${pass.seconds} ${pass.digest}\n`).sort().join("");

/**
 * The tests of `make test`, each with its reason. `digests` has each test that a tier can leave out.
 * @type {(quick: string[], times: Times, digests: Map<string, string>) => [string, "listed" | "changed"][]}
 */
export function choose(quick, times, digests) {
  return [...digests].flatMap(([test, digest]) => {
    if (isListed(quick, test)) return [[test, "listed"]];
    return times.get(test)?.digest === digest ? [] : [[test, "changed"]];
  });
}

/** @type {(log: string) => [string, number][]} The tests that have passed, with their seconds. */
export const passedIn = (log) => [...log.matchAll(/^test (\S+) (?:- should panic )?\.\.\. ok <([\d.]+)s>$/gm)].map(([, test, seconds]) => [test, Math.round(seconds)]);

/**
 * What is wrong with the list, or exceeds a budget. The budgets are sums of the tests' seconds.
 * @type {(quick: string[], times: Times, budgets: {quick: number, full: number}) => {sums: {quick: number, full: number}, problems: string[]}}
 */
export function check(quick, times, budgets) {
  const sums = { quick: 0, full: 0 };
  for (const [test, { seconds, digest }] of times) {
    sums.full += seconds;
    if (digest === ALWAYS || isListed(quick, test)) sums.quick += seconds;
  }
  const unknown = quick.filter((line) => ![...times.keys()].some((test) => test.startsWith(line.replace(/^!/, ""))));
  const problems = unknown.map((line) => `tests/tiers/quick: '${line}' names no test of tests/tiers/times; a new test needs 'make test times' first`);
  for (const tier of ["quick", "full"].filter((one) => sums[one] > budgets[one])) {
    problems.push(`the tests of the ${tier} tier take ${sums[tier]} s, and its budget is ${budgets[tier]} s`);
  }
  return { sums, problems };
}
