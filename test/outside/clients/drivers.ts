// Starts the drivers of the clients in TypeScript, Python and Go.
//
// A driver is a small program around one client. It reads a step of clients/cases.yaml from its input, makes the call,
// and prints the result. So one test in TypeScript can check the clients of all languages.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";

const besideThisFile = (name: string) => fileURLToPath(new URL(name, import.meta.url));

/** The command that runs Python with the client's sources on its path. */
export const PYTHON = [
  "env",
  `PYTHONPATH=${besideThisFile("../../../clients/python/src")}:${process.env.PYTHONPATH}`,
  "python3",
];

/** By name: returns the command of a driver. It may build the program first. */
const COMMANDS: Record<string, () => readonly string[]> = {
  typescript: () => [
    process.execPath,
    "--conditions=@tidegate/source",
    besideThisFile("driver.ts"),
  ],
  "python-wsgi": () => [...PYTHON, besideThisFile("driver.py"), "wsgi"],
  "python-asgi": () => [...PYTHON, besideThisFile("driver.py"), "asgi"],
  "python-fastapi": () => [...PYTHON, besideThisFile("driver.py"), "fastapi"],
  go() {
    const directory = temporaryFolder("driver");
    const build = ["build", "-o", directory, "./internal/driver"];
    execFileSync("go", build, { cwd: besideThisFile("../../../clients/go") });
    return ["env", "GORACE=halt_on_error=1", join(directory, "driver")];
  },
};

export type Fields = Record<string, unknown>;

/** A running driver. `ask` sends it a step as a line of JSON, and reads the result from its next line. */
export interface Driver {
  readonly name: string;
  ask(step: string, fields: Fields): Promise<Fields>;
  stop(): void;
}

/** Starts all drivers, or those whose names begin with the environment variable CLIENTS, as in CLIENTS=python. */
export function startDrivers(): Driver[] {
  const names = Object.keys(COMMANDS).filter((name) => name.startsWith(process.env.CLIENTS ?? ""));
  assert.ok(names.length > 0, `CLIENTS must be one of ${Object.keys(COMMANDS).join(", ")}`);
  return names.map(startDriver);
}

function startDriver(name: string): Driver {
  const [program, ...args] = COMMANDS[name]!();
  const child = spawn(program!, args);
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();

  let log = "";
  child.stderr.on("data", (text) => (log += text));
  // A write fails if the driver has ended. `ask` then reports that, with the log.
  child.stdin.on("error", () => undefined);

  return {
    name,
    async ask(step, fields) {
      child.stdin.write(`${JSON.stringify({ do: step, ...fields })}\n`);
      const { done, value } = await lines.next();
      assert.ok(!done, `the driver has ended: ${log}`);
      return JSON.parse(value);
    },
    stop: () => child.kill("SIGKILL"),
  };
}
