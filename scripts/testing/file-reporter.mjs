// A reporter for Node's test runner: a line for each file, and at the end the failures with the output of their files.

import { relative } from "node:path";
import { inspect, styleText } from "node:util";

// biome-ignore lint/style/noDefaultExport: Node reads the default export.
export default async function* report(events) {
  const failures = [];
  const lateErrors = [];
  /** Text that the tests printed, such as the command that replays a failure, by file. */
  const outputs = new Map();
  for await (const { type, data } of events) {
    const file = data.file === undefined ? undefined : relative(process.cwd(), data.file);
    if (type === "test:stdout" || type === "test:stderr") {
      outputs.set(file, (outputs.get(file) ?? "") + data.message);
    } else if (type === "test:diagnostic" && data.message.startsWith("Error: ")) {
      // An exception after the end of its test. Node names no file, and the file's own failure has no reason.
      lateErrors.push(`${data.message}\n`);
    } else if (type === "test:fail" && data.details.error.failureType !== "subtestsFailed") {
      failures.push({ ...data, file });
      const { cause, message } = data.details.error;
      const reason = String(cause?.message ?? message)
        .replace(/\s+/g, " ")
        .slice(0, 300);
      yield styleText("red", `✖ ${file}: ${data.name}: ${reason}\n`);
    } else if (type === "test:summary" && file !== undefined) {
      const mark = data.success ? styleText("green", "✔") : styleText("red", "✖");
      yield `${mark} ${file} ${styleText("dim", `(${describe(data)})`)}\n`;
    } else if (type === "test:summary") {
      yield* details(failures, outputs);
      yield* lateErrors;
      yield `\n${describe(data)}\n`;
    }
  }
}

function describe({ counts, duration_ms }) {
  const { passed, skipped, tests } = counts;
  const parts = Object.entries({ passed, failed: counts.failed + counts.cancelled, skipped });
  const said = parts.filter(([, count]) => count > 0).map(([word, count]) => `${count} ${word}`);
  return `${tests === 0 ? "no tests" : said.join(", ")}, ${(duration_ms / 1_000).toFixed(1)} s`;
}

function* details(failures, outputs) {
  for (const { file, line, name, details } of failures) {
    yield styleText("red", `\n✖ ${name}\n`);
    yield `  at ${file}:${line}\n${inspect(details.error.cause ?? details.error, { depth: 4 })}\n`;
    if (outputs.has(file)) yield `Output of ${file}:\n${outputs.get(file)}\n`;
    outputs.delete(file);
  }
}
