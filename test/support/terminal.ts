// Runs the commands of a documentation page in Bash, in a temporary folder. Pages name fixed ports, but tests run in
// parallel. So each such port is replaced by a free one, alike in all commands and files of a terminal.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { dirname, join } from "node:path";
import { ROOT } from "../tidy/repository-files.ts";
import { eventually } from "./eventually.ts";
import { freePort } from "./free-port.ts";
import { userEnvironment } from "./packed.ts";
import { KILL_GROUP_WITH_TEST } from "./process-group.ts";
import { temporaryFolder } from "./temporary-folder.ts";

/** The ports that pages use. A number after an option, as in `--rate 3000`, is no port. */
const PORT = /(?<!--\w+ )\b(3000|6379|80[89][0-4]|810[0-3])\b/g;
const SETUP = `set -eo pipefail
export PORT=3000 TIDEGATE_HTTP_PORT=8080 TIDEGATE_GRPC_PORT=8081 TIDEGATE_ADMIN_PORT=8082
export TIDEGATE_ADMIN_URL=http://127.0.0.1:8082
`;
const env = {
  ...userEnvironment,
  PATH: `${ROOT}node_modules/.bin:${process.env.PATH}`,
  TIDEGATE_REDIS_SERVER: process.env.TIDEGATE_REDIS_SERVER,
  NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
  npm_config_audit: "false",
  npm_config_prefer_offline: "true",
  // npx must not download a missing command.
  npm_config_yes: "false",
};

export class Terminal {
  readonly directory = temporaryFolder("page");
  /** Real ports, by the ports of the page. */
  readonly ports: Record<string, number> = {};
  readonly #stops = new Set<() => Promise<unknown>>();

  /** Replaces the usual ports in a text. Each gets a free port at its first use. */
  async withPorts(text: string): Promise<string> {
    for (const [port] of text.matchAll(PORT)) this.ports[port] ??= await freePort();
    return text.replace(PORT, (port) => String(this.ports[port]));
  }

  async write(file: string, text: string): Promise<void> {
    mkdirSync(dirname(join(this.directory, file)), { recursive: true });
    writeFileSync(join(this.directory, file), await this.withPorts(text));
  }

  /** Makes the folder work like a clone. New files stay out of the repository. */
  linkRepository(): void {
    for (const name of ["package.json", "scripts", "packages", "deploy"])
      symlinkSync(join(ROOT, name), join(this.directory, name));
  }

  /** Returns the standard output. Rejects if a command fails. */
  async run(code: string): Promise<string> {
    const { closed, output } = await this.#spawn(code);
    assert.equal(await closed, 0, `${code}\n${output.all}`);
    return output.standard;
  }

  /** Starts a server, and waits until its port is open. Returns a function that returns its output. */
  async start(code: string, port = "8080"): Promise<() => string> {
    // `wait` keeps the shell alive if the code puts its server in the background.
    const { child, output } = await this.#spawn(`${code}\nwait`);
    await eventually(async () => {
      // If the server has ended, stop waiting. The assertion below reports it.
      if (child.exitCode !== null) return;
      const socket = connect(this.ports[port] ?? Number(port), "localhost");
      await once(socket, "connect").catch(() => assert.fail(`${code}\n${output.all}`));
      socket.destroy();
    });
    assert.equal(child.exitCode, null, `${code}\n${output.all}`);
    return () => output.all;
  }

  /** Kills all commands that still run. */
  async stop(): Promise<void> {
    await Promise.all([...this.#stops].map((stop) => stop()));
  }

  async #spawn(code: string) {
    const script = KILL_GROUP_WITH_TEST + (await this.withPorts(SETUP + code));
    const child = spawn("bash", ["--norc", "-c", script], {
      cwd: this.directory,
      env,
      detached: true,
    });

    const output = { standard: "", all: "" };
    child.stdout.on("data", (text) => {
      output.standard += text;
    });
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding("utf8").on("data", (text) => {
        output.all += text;
      });
    }

    const closed = once(child, "close").then(([status]) => status);
    this.#stops.add(() => {
      // The end of its input kills the process group.
      child.stdin.destroy();
      return closed;
    });
    return { child, closed, output };
  }
}
