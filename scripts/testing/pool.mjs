// Runs test files, and prints a line for each. At the end, it prints the failures with the output of their files.

import { constants } from "node:os";
import { run } from "node:test";
import { inspect, styleText } from "node:util";
import { FILE_OPTIONS } from "./test-arguments.mjs";

/**
 * Resolves with the failures: `{ job, name }`.
 * @param jobs an iterator of `{ file, env }`. It is read whenever a process has ended.
 */
export async function runPool(jobs, { parallel, timeoutMinutes }) {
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
  async function work() {
    for (const job of jobs) results.push(await runFile(job, timeoutMinutes, stop.signal));
  }
  await Promise.all(Array.from({ length: parallel }, work));
  for (const result of results) printFailures(result);
  const counts = results.map((result) => result.counts);
  console.log(`\n${describe(counts)}, ${(performance.now() / 1_000).toFixed(1)} s`);
  return results.flatMap(({ job, failures }) => failures.map(({ name }) => ({ job, name })));
}

async function runFile(job, timeoutMinutes, signal) {
  const startMs = performance.now();
  const events = run({
    files: [job.file],
    env: { ...process.env, ...job.env },
    execArgv: FILE_OPTIONS,
    timeout: timeoutMinutes * 60_000,
    signal,
  });
  const result = { job, failures: [], output: "", counts: undefined };
  for await (const { type, data } of events) {
    if (type === "test:stdout" || type === "test:stderr") result.output += data.message;
    // An exception after the end of its test. The file's own failure then has no reason.
    else if (type === "test:diagnostic" && data.message.startsWith("Error: "))
      result.output += `${data.message}\n`;
    else if (type === "test:summary") result.counts = data.counts;
    else if (type === "test:fail" && data.details.error.failureType !== "subtestsFailed") {
      result.failures.push(data);
      const { cause, message } = data.details.error;
      const reason = String(cause?.message ?? message).replace(/\s+/g, " ");
      console.log(styleText("red", `✖ ${job.file}: ${data.name}: ${reason.slice(0, 300)}`));
    }
  }
  const mark = result.failures.length === 0 ? styleText("green", "✔") : styleText("red", "✖");
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
  console.log(mark, job.file, styleText("dim", `(${describe([result.counts])}, ${seconds} s)`));
  return result;
}

function describe(counts) {
  const sum = (field) => counts.reduce((total, one) => total + one[field], 0);
  const failed = sum("failed") + sum("cancelled");
  const parts = Object.entries({ passed: sum("passed"), failed, skipped: sum("skipped") });
  const said = parts.filter(([, count]) => count > 0).map(([word, count]) => `${count} ${word}`);
  return said.join(", ") || "no tests";
}

function printFailures({ job, failures, output }) {
  for (const { line, name, details } of failures) {
    console.log(styleText("red", `\n✖ ${name}`));
    console.log(`  at ${job.file}:${line}`);
    console.log(inspect(details.error.cause ?? details.error, { depth: 4 }));
  }
  // It may have the command that replays a failure.
  if (failures.length > 0 && output !== "") console.log(`Output of ${job.file}:\n${output}`);
}
