// Runs test files, and prints a line for each. At the end, it prints the slowest tests, and the failures with
// the output of their files.

import { constants } from "node:os";
import { run } from "node:test";
import { fileURLToPath } from "node:url";
import { inspect, styleText } from "node:util";
import { FILE_OPTIONS } from "./test-arguments.mjs";

const RUN_BATCH = fileURLToPath(new URL("run-batch.mjs", import.meta.url));
const SLOWEST_SHOWN = 10;

/**
 * Resolves with the failures: `{ job, name }`.
 * @param jobs an iterator of `{ files, env }`, one for each process. It is read whenever a process has ended.
 * @param soloJobs these run after the others, one at a time.
 */
export async function runPool(jobs, { parallel, timeoutMinutes, soloJobs = [] }) {
  const stop = new AbortController();
  for (const name of ["SIGINT", "SIGTERM", "SIGHUP"]) {
    process.on(name, () => {
      stop.abort();
      process.exit(128 + constants.signals[name]);
    });
  }
  // Each run of a file adds listeners to the process.
  process.setMaxListeners(0);
  const results = [];
  async function work(queue) {
    for (const job of queue) results.push(...(await runJob(job, timeoutMinutes, stop.signal)));
  }
  await Promise.all(Array.from({ length: parallel }, () => work(jobs)));
  await work(soloJobs);
  printSlowest(results);
  const failed = results.filter(({ failures }) => failures.length > 0);
  // The failures come last, because most of the output is warnings that the tests expect.
  for (const job of new Set(failed.map(({ job }) => job))) printOutput(job, results);
  for (const result of failed) printFailures(result);
  console.log(`\n${describe(results)}, ${(performance.now() / 1_000).toFixed(1)} s`);
  return failed.flatMap(({ job, failures }) => failures.map(({ name }) => ({ job, name })));
}

/** Resolves with a result for each file. If a file ends the process of its batch, a new process runs the rest. */
async function runJob(job, timeoutMinutes, signal) {
  const { files } = job;
  const isBatch = files.length > 1;
  const events = run({
    files: isBatch ? [RUN_BATCH] : files,
    env: { ...process.env, ...job.env, TIDEGATE_TEST_BATCH: JSON.stringify(files) },
    execArgv: FILE_OPTIONS,
    timeout: timeoutMinutes * 60_000,
    signal,
  });
  const results = [createResult(job, files[0])];
  for await (const { type, data } of events) {
    record(results.at(-1), type, data);
    if (type === "test:dequeue" && data.name === files[results.length]) {
      printResult(results.at(-1));
      results.push(createResult(job, data.name));
    }
  }
  printResult(results.at(-1));
  const rest = files.slice(results.length);
  if (rest.length === 0) return results;
  return [...results, ...(await runJob({ ...job, files: rest }, timeoutMinutes, signal))];
}

function createResult(job, file) {
  return {
    job,
    file,
    startMs: performance.now(),
    passed: 0,
    skipped: 0,
    failures: [],
    times: [],
    output: "",
  };
}

function record(result, type, data) {
  // The events of a batch may arrive late, and all at once.
  if (type === "test:complete" && data.name === result.file) result.ms = data.details.duration_ms;
  if (type === "test:stdout" || type === "test:stderr") result.output += data.message;
  // An exception after the end of its test. The file's own failure then has no reason.
  else if (type === "test:diagnostic" && data.message.startsWith("Error: "))
    result.output += `${data.message}\n`;
  else if (type === "test:pass" && data.details.type !== "suite") {
    result[data.skip ? "skipped" : "passed"] += 1;
    result.times.push({ file: result.file, name: data.name, ms: data.details.duration_ms });
  } else if (type === "test:fail" && data.details.error.failureType !== "subtestsFailed") {
    result.failures.push(data);
    const { cause, message } = data.details.error;
    const reason = String(cause?.message ?? message).replace(/\s+/g, " ");
    console.log(styleText("red", `✖ ${result.file}: ${data.name}: ${reason.slice(0, 300)}`));
  }
}

function printResult(result) {
  const mark = result.failures.length === 0 ? styleText("green", "✔") : styleText("red", "✖");
  const seconds = ((result.ms ?? performance.now() - result.startMs) / 1_000).toFixed(1);
  console.log(mark, result.file, styleText("dim", `(${describe([result])}, ${seconds} s)`));
}

function printSlowest(results) {
  const times = results.flatMap((result) => result.times).sort((a, b) => b.ms - a.ms);
  console.log("\nThe slowest tests:");
  for (const { file, name, ms } of times.slice(0, SLOWEST_SHOWN))
    console.log(`${(ms / 1_000).toFixed(1).padStart(6)} s  ${name}`, styleText("dim", `(${file})`));
}

function describe(results) {
  const sum = (field) => results.reduce((total, result) => total + result[field], 0);
  const failed = results.flatMap(({ failures }) => failures).length;
  const parts = Object.entries({ passed: sum("passed"), failed, skipped: sum("skipped") });
  const said = parts.filter(([, count]) => count > 0).map(([word, count]) => `${count} ${word}`);
  return said.join(", ") || "no tests";
}

/** Prints the output of a whole process. Its two streams are not in step, so a line cannot be assigned to one file. */
function printOutput(job, results) {
  const output = results.map((result) => (result.job === job ? result.output : "")).join("");
  if (output !== "") console.log(`\nOutput of ${job.files.join(", ")}:\n${output}`);
}

function printFailures({ file, failures }) {
  for (const { line, name, details } of failures) {
    console.log(styleText("red", `\n✖ ${name}`));
    console.log(`  at ${file}:${line}`);
    console.log(inspect(details.error.cause ?? details.error, { depth: 4 }));
  }
}
