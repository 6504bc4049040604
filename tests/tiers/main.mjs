// The two tiers of tests. CONTRIBUTING.md explains them.
//
//   node tests/tiers/main.mjs check          adds up the recorded seconds, and fails above a budget
//   node tests/tiers/main.mjs choose LOGS    reads LOGS/tests, and writes LOGS/digests and LOGS/chosen
//   node tests/tiers/main.mjs record LOGS    writes what has passed in the last gate to tests/tiers/times
import { createHash } from "node:crypto";
import { existsSync, readFileSync, readdirSync, writeFileSync } from "node:fs";

import { ALWAYS, FULL, check, choose, linesOf, parseTimes, passedIn, printTimes } from "./tiers.mjs";

/** Sums of the seconds that the tests take in `make test-all`, where about eight run at once on two cores. */
const BUDGETS = { quick: 2200, full: 20000 };
/** The parts of the gate whose tests aren't recorded one by one, and the tier of each. */
const PARTS = {
  unit: ALWAYS, documents: ALWAYS, daemon: ALWAYS, "conformance-plain": ALWAYS, "simulation-quick": ALWAYS,
  "conformance-tls": FULL, "conformance-forward": FULL, packaging: FULL, "simulation-full": FULL,
};
const TIMES = "tests/tiers/times";

/** @type {(path: string) => string} */
const read = (path) => readFileSync(path, "utf8");

/** @type {(test: string) => string[]} The script of a guide, and the commands of the pages that it follows. */
function guideOf(test) {
  const [, guide] = new RegExp(`^ +${test.replace(/^guides::/, "")}: "(.*)",$`, "m").exec(read("tests/system/guides/mod.rs")) ?? [];
  if (!guide) return [];
  const script = read(`tests/system/guides/${guide}.sh`);
  const pages = [...script.matchAll(/^# follows: ([^,\n]+)/gm)].map(([, page]) => read(page));
  return [script, ...pages.flatMap((page) => page.match(/```sh\n[^]*?```/g) ?? [])];
}

/** @type {(test: string) => string[]} The file of the innermost module that has one. */
function fileOf(test) {
  const modules = test.split("::").slice(0, -1);
  for (; modules.length > 0; modules.pop()) {
    const places = ["tests/system", "tests/simulation", "src/engine"].map((folder) => [folder, ...modules].join("/"));
    const file = places.flatMap((place) => [`${place}.rs`, `${place}/mod.rs`]).find(existsSync);
    if (file) return [read(file)];
  }
  throw new Error(`found no file of the test '${test}'`);
}

/** @type {(test: string) => string} */
function digestOf(test) {
  const guide = test.startsWith("guides::") ? guideOf(test) : [];
  return createHash("sha256").update((guide.length > 0 ? guide : fileOf(test)).join("\0")).digest("hex").slice(0, 8);
}

const [command, logs] = process.argv.slice(2);
const quick = linesOf(read("tests/tiers/quick"));
const times = parseTimes(read(TIMES));

if (command === "check") {
  const { sums, problems } = check(quick, times, BUDGETS);
  console.log(`tiers: quick ${sums.quick} of ${BUDGETS.quick} s, full ${sums.full} of ${BUDGETS.full} s`);
  problems.forEach((problem) => console.error(`tiers: ${problem}`));
  process.exitCode = problems.length > 0 ? 1 : 0;
} else if (command === "choose") {
  const digests = new Map(linesOf(read(`${logs}/tests`)).map((test) => [test, digestOf(test)]));
  // The sources can change before the run is recorded.
  writeFileSync(`${logs}/digests`, JSON.stringify([...digests]));
  writeFileSync(`${logs}/chosen`, choose(quick, times, digests).map((pair) => `${pair.join(" ")}\n`).join(""));
} else if (command === "record") {
  const digests = new Map(JSON.parse(read(`${logs}/digests`)));
  for (const test of times.keys()) {
    if (!digests.has(test) && !(test in PARTS)) times.delete(test);
  }
  // A test has its recorded seconds from the load of `make test-all`, so a quicker run replaces only those of changed tests.
  const isFull = read(`${logs}/stage`).trim() === "test-all";
  for (const name of readdirSync(logs).filter((one) => /^(system|simulation).*\.log$/.test(one))) {
    for (const [test, seconds] of passedIn(read(`${logs}/${name}`))) {
      const digest = digests.get(test);
      if (digest && (isFull || times.get(test)?.digest !== digest)) times.set(test, { seconds: name.startsWith("system") ? seconds : 0, digest });
    }
  }
  for (const [, part, ...clocks] of read(`${logs}/times`).matchAll(/^(\S+) +passed +(\d+) min (\d+) s +CPU +(\d+) min (\d+) s/gm)) {
    const [wall, cpu] = [0, 2].map((at) => clocks[at] * 60 + Number(clocks[at + 1]));
    // The simulations get only the CPU time that the other tests leave. So they count together, and by that time.
    const name = part === "simulation" ? `simulation-${isFull ? "full" : "quick"}` : part;
    if (name in PARTS && (isFull || name !== part)) times.set(name, { seconds: name === part ? wall : cpu, digest: PARTS[name] });
  }
  writeFileSync(TIMES, `# Written by \`make times\`: each test, the seconds of its last recorded pass, and a digest of its file then.\n${printTimes(times)}`);
} else {
  throw new Error(`unknown command '${command}'; known commands: check, choose, record`);
}
