// Runs the `tidegate` command for a test, and collects its output. runHere() calls it in this process, which is quick.
// execute() and start() spawn a process, for tests of signals, streams and real exit codes: execute() waits for its
// end, and start() returns while it runs.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { tmpdir } from "node:os";
import { TOKEN_ENVIRONMENT } from "tidegate-test-support/admin-token";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { TIDEGATE_COMMAND } from "tidegate-test-support/tidegate-process";
import { run } from "../../src/cli/main.ts";

/** Result of a command. */
export interface Outcome {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** A running command. */
export interface Running {
  readonly child: ChildProcess;
  /** Returns the output so far. */
  readonly stdout: () => string;
  readonly stderr: () => string;
  readonly ended: Promise<Outcome>;
}

/** The processes that have not ended yet. None may outlive the tests. */
const liveChildren = new Set<ChildProcess>();
process.on("exit", () => {
  for (const child of liveChildren) child.kill("SIGKILL");
});

/** Where and how a command runs. It does not inherit the environment of the tests. */
export interface RunOptions {
  readonly environment?: Readonly<Record<string, string>>;
  readonly directory?: string;
  readonly nodeOptions?: readonly string[];
  /** Another program than bin/tidegate.js. */
  readonly file?: string;
}

/** Options of Node that make a command believe that it writes to a terminal. */
export const AS_TERMINAL = [
  "--import=data:text/javascript,process.stdout.isTTY=process.stderr.isTTY=true",
];

/** Starts bin/tidegate.js. */
export function start(args: readonly string[], options: RunOptions = {}): Running {
  const { nodeOptions = [], file = TIDEGATE_COMMAND } = options;
  // A service keeps its data in its working directory, and must not find that of another test.
  const cwd = options.directory ?? temporaryFolder("command");
  const { PATH, NODE_COMPILE_CACHE } = process.env;
  const child = spawn(process.execPath, [...nodeOptions, file, ...args], {
    cwd,
    env: {
      PATH,
      NODE_COMPILE_CACHE,
      TMPDIR: tmpdir(),
      ...TOKEN_ENVIRONMENT,
      ...options.environment,
    },
    stdio: ["ignore", "pipe", "pipe"],
    // Ends a command that hangs. This is longer than any test runs, even on a busy machine.
    timeout: 240_000,
    killSignal: "SIGKILL",
  });
  liveChildren.add(child);

  let stdout = "";
  let stderr = "";
  child.stdout.setEncoding("utf8").on("data", (text) => {
    stdout += text;
  });
  child.stderr.setEncoding("utf8").on("data", (text) => {
    stderr += text;
  });

  const ended = once(child, "close").then(([code]) => {
    liveChildren.delete(child);
    return { code: code as number | null, stdout, stderr };
  });
  return { child, stdout: () => stdout, stderr: () => stderr, ended };
}

/** Runs bin/tidegate.js to its end. */
export function execute(args: readonly string[], options: RunOptions = {}): Promise<Outcome> {
  return start(args, options).ended;
}

/** Runs a command line in this process. */
export async function runHere(
  args: readonly string[],
  environment: Readonly<Record<string, string>> = {},
  directory = tmpdir(),
): Promise<Outcome> {
  let stdout = "";
  let stderr = "";
  const code = await run(args, {
    environment: { ...TOKEN_ENVIRONMENT, ...environment },
    directory,
    stdout: {
      write: (text: string) => {
        stdout += text;
      },
    },
    stderr: {
      write: (text: string) => {
        stderr += text;
      },
    },
  });
  return { code, stdout, stderr };
}
