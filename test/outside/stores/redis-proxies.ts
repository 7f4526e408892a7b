// Starts proxies that shard keys over several Redis servers, and servers that can stand in for Redis. `envoy`,
// `twemproxy` and `server` each describe a program, and `startProgram` runs it.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import type { TestContext } from "vitest";
import { typed } from "../proxies/envoy-process.ts";

/** Returns the command line that serves on a port. It may write files into the directory. */
type Program = (port: number, directory: string) => string[] | Promise<string[]>;

interface Sharding {
  /** Whether the proxy honours hash tags, so that keys with the same {tag} go to the same server. */
  readonly keepsTags: boolean;
}

/** Runs a program until the test ends. Returns its URL when it answers PING. */
export async function startProgram(context: TestContext, program: Program): Promise<string> {
  const directory = temporaryFolder("store");
  const port = await freePort();
  const [command, ...args] = await program(port, directory);
  const child = spawn(command!, args, { cwd: directory, stdio: "ignore" });
  const exited = once(child, "exit");
  const kill = () => child.kill("SIGKILL");
  process.on("exit", kill);
  context.onTestFinished(async () => {
    process.off("exit", kill);
    kill();
    await exited;
  });

  await eventually(async () => {
    const socket = connect(port, "127.0.0.1");
    socket.write("*1\r\n$4\r\nPING\r\n");
    await once(socket, "data").finally(() => socket.destroy());
  });
  return `redis://127.0.0.1:${port}`;
}

const address = (port: number) => ({
  address: { socket_address: { address: "127.0.0.1", port_value: port } },
});

export function envoy(ports: readonly number[], { keepsTags }: Sharding): Program {
  return (port) => {
    const proxy = {
      ...typed("filters.network.redis_proxy.v3.RedisProxy"),
      stat_prefix: "redis",
      settings: { op_timeout: "30s", enable_hashtagging: keepsTags },
      prefix_routes: { catch_all_route: { cluster: "redis" } },
    };
    const endpoints = [
      { lb_endpoints: ports.map((shardPort) => ({ endpoint: address(shardPort) })) },
    ];
    const filters = [{ name: "redis", typed_config: proxy }];
    const load_assignment = { cluster_name: "redis", endpoints };
    const static_resources = {
      listeners: [{ ...address(port), filter_chains: [{ filters }] }],
      clusters: [{ name: "redis", lb_policy: "MAGLEV", load_assignment }],
    };
    const yaml = JSON.stringify({ static_resources });
    return ["envoy", "--config-yaml", yaml, "--concurrency", "1", "--disable-hot-restart"];
  };
}

export function twemproxy(ports: readonly number[], { keepsTags }: Sharding): Program {
  return async (port, directory) => {
    const lines = [
      "pool:",
      `  listen: 127.0.0.1:${port}`,
      "  redis: true",
      ...(keepsTags ? ['  hash_tag: "{}"'] : []),
      "  servers:",
      ...ports.map((shardPort) => `    - 127.0.0.1:${shardPort}:1`),
    ];
    writeFileSync(join(directory, "pool.yml"), `${lines.join("\n")}\n`);
    // twemproxy always listens on a second port, for its statistics.
    const statistics = ["-a", "127.0.0.1", "-s", String(await freePort())];
    return ["nutcracker", "-c", "pool.yml", "-o", "log", ...statistics];
  };
}

/** @param name "PACKAGE=VERSION", which scripts/programs/test-programs.mjs has installed in the folder `bin`. */
export function server(name: string, bin: string): Program {
  const program = name.split("=")[0]!;
  const options = program === "kvrocks" ? ["--lua-strict-key-accessing", "yes"] : ["--save", ""];
  return (port, directory) => {
    const place = ["--port", String(port), "--bind", "127.0.0.1", "--dir", directory];
    return [join(bin, program), ...place, ...options];
  };
}
