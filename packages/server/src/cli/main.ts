// The entry point of the command `tidegate`. Only this file reads process.env and process.argv.

import { isatty } from "node:tty";
import { CommanderError } from "commander";
import { CommandError, type Context, EXIT } from "./context.ts";
import { createProgram } from "./program.ts";

/** Runs the command line of this process, and exits. */
export async function main(): Promise<void> {
  const context: Context = {
    environment: process.env,
    directory: process.cwd(),
    openStdin: () => process.stdin,
    stdout: process.stdout,
    stderr: process.stderr,
    confirm: [0, 1, 2].every(isatty) ? confirm : undefined,
  };
  const args = process.argv.slice(2);
  // /bin/ratelimit of the image passes its name, and so does a Compose file that has it as its command. As in
  // envoyproxy/ratelimit, no argument is an option.
  if (args[0] === "/bin/ratelimit") args.splice(0, 1, "ratelimit", "--");
  const isService = args[0] === "serve" || args[0] === "ratelimit";
  // The warnings of a command are lost if they cannot be written. Its result is not.
  process.stderr.on("error", () => undefined);
  process.stdout.on("error", (error: NodeJS.ErrnoException) => {
    // A service runs on without its banner.
    if (isService) return;
    // `tidegate top | head` closes the pipe early. That is no error.
    if (error.code === "EPIPE") process.exit();
    process.stderr.write(`tidegate: cannot write the output: ${error.message}\n`);
    process.exit(EXIT.unusable);
  });
  const code = await run(args, context);
  // Exit once the output is written, even if a library still holds a handle open.
  process.stdout.write("", (error) => {
    // After an error, the listener above ends the process.
    if (!error || isService) process.exit(code);
  });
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
