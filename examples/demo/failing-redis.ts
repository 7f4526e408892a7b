// A Redis process that the demo starts, kills and freezes. It ends with the demo, even if that crashes.

import { type ChildProcess, spawn } from "node:child_process";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { DemoError } from "./terminal.ts";

/** A Redis for the demo, with methods that cause its faults. */
export interface FailingRedis {
  /** The address for the nodes. */
  readonly url: string;
  /** A description for the introduction. */
  readonly name: string;
  /** The state after "kill" and after "freeze", in a word. */
  readonly states: { readonly kill: string; readonly freeze: string };
  /** Each of these returns a sentence that describes it. */
  kill(): Promise<string>;
  /** Resolves when Redis accepts connections again. */
  revive(): Promise<string>;
  freeze(): string;
  thaw(): string;
  /** Ends the process or the proxy. */
  close(): Promise<string>;
}

/**
 * Starts a redis-server on a free port of the loopback.
 * @throws DemoError if it is not installed or does not start.
 */
export async function startOwnRedis(): Promise<FailingRedis> {
  const port = await freePort();
  let server = await startServer(port);
  const end = async () => {
    server.child.kill("SIGKILL");
    await server.ended;
  };
  return {
    url: `redis://127.0.0.1:${port}`,
    name: `redis-server on port ${port}, process ${server.child.pid}`,
    states: { kill: "killed", freeze: "frozen" },
    async kill() {
      await end();
      return `kill -9 ${server.child.pid}: Redis and its counts are gone.`;
    },
    async revive() {
      server = await startServer(port);
      return `Redis runs again, without data, as process ${server.child.pid}.`;
    },
    freeze() {
      server.child.kill("SIGSTOP");
      return `kill -STOP ${server.child.pid}: Redis hangs. Its connections stay open.`;
    },
    thaw() {
      server.child.kill("SIGCONT");
      return `kill -CONT ${server.child.pid}: Redis continues with the calls that it received meanwhile.`;
    },
    async close() {
      await end();
      return `The redis-server, process ${server.child.pid}, has ended.`;
    },
  };
}

interface RedisProcess {
  readonly child: ChildProcess;
  readonly ended: Promise<void>;
}

/** Starts TIDEGATE_REDIS_SERVER if it is set, or else the first of redis-server and valkey-server that is installed. */
async function startServer(port: number): Promise<RedisProcess> {
  const { TIDEGATE_REDIS_SERVER: given } = process.env;
  for (const program of given ? [given] : ["redis-server", "valkey-server"]) {
    try {
      return await run(program, port);
    } catch (error) {
      if (given || (error as NodeJS.ErrnoException).code !== "ENOENT") {
        const message = `${program} did not start: ${(error as Error).message}`;
        throw new DemoError(message);
      }
    }
  }
  throw new DemoError(
    `the demo needs a Redis, and neither redis-server nor valkey-server is on the PATH. Get one of these:
  apt-get install redis-server    on Debian and Ubuntu
  brew install redis              on macOS
  docker run --rm -p 127.0.0.1:6379:6379 valkey/valkey
                                  anywhere; then pass --redis redis://127.0.0.1:6379
TIDEGATE_REDIS_SERVER names a redis-server that is not on the PATH.`,
  );
}

/** Runs a server that stores nothing on disk. Resolves when it accepts connections. */
function run(program: string, port: number): Promise<RedisProcess> {
  const args = `--port ${port} --bind 127.0.0.1 --appendonly no --save`.split(" ");
  const child = spawn(program, [...args, "", "--dir", tmpdir()]);
  const kill = () => child.kill("SIGKILL");
  process.once("exit", kill);
  return new Promise((resolve, reject) => {
    let output = "";
    const ended = new Promise<void>((end) => {
      child.once("close", () => {
        process.off("exit", kill);
        reject(new Error(output.trim().split("\n").at(-1) || "it exited"));
        end();
      });
    });
    child.once("error", reject);
    const read = (text: Buffer) => {
      output = `${output}${text}`.slice(-4_000);
      if (output.includes("Ready to accept connections")) resolve({ child, ended });
    };
    child.stdout.on("data", read);
    child.stderr.on("data", read);
  });
}

export async function freePort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as { port: number };
  await new Promise((resolve) => server.close(resolve));
  return port;
}
