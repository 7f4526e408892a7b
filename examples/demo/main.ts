// `npm run example -- demo`: reads the options, and runs the demo until it is over or stopped.

import { parseArgs } from "node:util";
import { TidegateError } from "tidegate";
import { type DemoOptions, demo } from "./demo.ts";
import { DemoError } from "./terminal.ts";

const USAGE = `Usage: npm run example -- demo [options]

Several nodes share one limit, and keep answering while their Redis is killed and frozen. Starts the redis-server of
the PATH or of TIDEGATE_REDIS_SERVER. Exits with 0, or 1 if the limit was not kept.

  --redis <url>      use this Redis, and cut the connections to it instead of killing it
  --seconds <count>  duration (default: 20)
  --nodes <count>    number of nodes (default: 3)`;

/** Returns undefined for --help. */
function readOptions(): DemoOptions | undefined {
  const { values } = parseArgs({
    options: {
      redis: { type: "string" },
      seconds: { type: "string", default: "20" },
      nodes: { type: "string", default: "3" },
      help: { type: "boolean", short: "h" },
    },
  });

  const wholeNumber = (name: "seconds" | "nodes", min: number, max: number) => {
    const number = Number(values[name]);
    if (Number.isInteger(number) && number >= min && number <= max) return number;
    throw new DemoError(`--${name} must be a whole number from ${min} to ${max}`);
  };

  if (values.help) return undefined;
  return {
    redis: values.redis,
    seconds: wholeNumber("seconds", 5, 3_600),
    nodes: wholeNumber("nodes", 1, 50),
  };
}

const stopped = new Promise<void>((resolve) => {
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, resolve);
});
// `npm run example -- demo | head` closes the pipe early.
process.stdout.on("error", () => process.exit());

try {
  const options = readOptions();
  if (options === undefined) {
    console.log(USAGE);
  } else {
    const isLimitKept = await demo(options, stopped);
    process.exitCode = isLimitKept ? 0 : 1;
  }
} catch (error) {
  const { code, message } = error as NodeJS.ErrnoException;
  if (code?.startsWith("ERR_PARSE_ARGS")) {
    console.error(`demo: ${message}\n\n${USAGE}`);
  } else if (error instanceof DemoError || error instanceof TidegateError) {
    console.error(`demo: ${message}`);
  } else {
    throw error;
  }
  process.exitCode = 2;
}

// A client may still be reconnecting to a Redis that is gone, so exit as soon as the output is flushed.
process.stdout.write("", () => process.exit());
