// The entry point of the command `tidegate`. Only this file reads process.env and process.argv.

import { isatty } from "node:tty";
import { CommanderError } from "commander";
import { CommandError, type Context, EXIT } from "./context.ts";
import { createProgram } from "./program.ts";

/** The file descriptors of stdin, stdout and stderr. */
const STANDARD_STREAMS = [0, 1, 2];

/** Runs the command line of this process, and exits. */
export async function main(): Promise<void> {
  const context: Context = {
    environment: process.env,
    directory: process.cwd(),
    openStdin: () => process.stdin,
    stdout: process.stdout,
    stderr: process.stderr,
    confirm: STANDARD_STREAMS.every(isatty) ? confirm : undefined,
  };
  const args = readArguments();
  const isService = args[0] === "serve" || args[0] === "ratelimit";

  handleOutputErrors({ isService });
  const code = await run(args, context);
  exitAfterOutput(code, { isService });
}

/** A command fails if its result cannot be written, but not for its warnings. A service runs on without its banner. */
function handleOutputErrors({ isService }: { isService: boolean }): void {
  process.stderr.on("error", () => undefined);
  process.stdout.on("error", (error) => {
    if (!isService) exitForOutputError(error);
  });
}

/** Exits even if a library still holds a handle open. The callback of an empty write runs after all earlier writes. */
function exitAfterOutput(code: number, { isService }: { isService: boolean }): void {
  process.stdout.write("", (error) => {
    const isLeftToErrorHandler = Boolean(error) && !isService;
    if (!isLeftToErrorHandler) process.exit(code);
  });
}

function readArguments(): string[] {
  const args = process.argv.slice(2);
  // "/bin/ratelimit" is the first argument if the image's program of that name was run, or if a Compose file has it as
  // its command. As in envoyproxy/ratelimit, none of the further arguments is an option.
  return args[0] === "/bin/ratelimit" ? ["ratelimit", "--", ...args.slice(1)] : args;
}

function exitForOutputError(error: NodeJS.ErrnoException): void {
  // `tidegate top | head` closes the pipe early. That is no error.
  if (error.code === "EPIPE") process.exit();

  process.stderr.write(`tidegate: cannot write the output: ${error.message}\n`);
  process.exit(EXIT.unusable);
}

async function confirm(question: string): Promise<boolean> {
  const { createInterface } = await import("node:readline/promises");
  const terminal = createInterface(process.stdin, process.stderr);
  const answer = await terminal.question(`${question} [y/N] `).finally(() => terminal.close());
  return /^y/i.test(answer);
}

/** Runs a command line, and returns the exit code. */
export async function run(args: readonly string[], context: Context): Promise<number> {
  let code: number = EXIT.ok;
  const program = createProgram(context, (result) => {
    code = result;
  });
  if (args.length === 0) {
    program.outputHelp();
    return EXIT.ok;
  }

  try {
    await program.parseAsync([...args], { from: "user" });
    return code;
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.unusable;

    // The library loads only if a command needs it.
    const { TidegateError } = await import("tidegate");
    if (!(error instanceof CommandError || error instanceof TidegateError)) throw error;
    context.stderr.write(`tidegate: ${error.message}\n`);
    return EXIT.unusable;
  }
}
