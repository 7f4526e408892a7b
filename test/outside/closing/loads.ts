// Real gRPC clients under load. Each has 30 callers, and each caller sends a call every 10 ms if the machine keeps up.
// That makes 3,000 calls a second. All calls charge the same key.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { Agent, createServer, get, type RequestOptions } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { credentials, makeClientConstructor } from "@grpc/grpc-js";
import { loadSync, type ServiceDefinition } from "@grpc/proto-loader";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { runInModule } from "tidegate-test-support/go";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import type { TestContext } from "vitest";
import { parse } from "yaml";
import { PROTO_FILE } from "../../../packages/server/test/service-support.ts";
import { systemTimer } from "../../../packages/tidegate/src/runtime/system.ts";
import { envoyPageBlock, readEnvoyPage } from "../proxies/envoy-page.ts";
import { clusterOf, loopbackAddress, spawnEnvoy } from "../proxies/envoy-process.ts";

/** Starts to call the nodes on these ports. */
export type Load = (context: TestContext, ports: readonly number[]) => Promise<StopLoad>;
/** Waits for the calls in flight, and returns the outcome of every call: "ok", or its error. */
type StopLoad = () => Promise<string[]>;

/** The policy and the key that docs/envoy.md uses for a request from this machine. */
export const REQUEST = { policy: "visitors", key: "127.0.0.1" };

const CALLERS = 30;
const INTERVAL_MS = 10;
const HTTP_OPTIONS = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
const SERVICE = "tidegate.v1.RateLimiter";
const METHODS = loadSync(PROTO_FILE)[SERVICE] as ServiceDefinition;

const sleep = (ms: number) => new Promise<void>((resolve) => systemTimer.after(ms, resolve));
const addressesOf = (ports: readonly number[]) => ports.map((port) => `127.0.0.1:${port}`).join();

export const grpcGo: Load = async (context, ports) => {
  const program = `${temporaryFolder("grpc-go")}/load`;
  await runInModule("clients/go", `go build -o "${program}" ../../test/outside/closing/load.go`);
  return runProgram(context, [program], ports);
};

export const grpcio: Load = async (context, ports) =>
  runProgram(context, ["python3", `${import.meta.dirname}/load.py`], ports);

export const grpcJs: Load = async (context, ports) => {
  const Client = makeClientConstructor(METHODS, SERVICE);
  const client = new Client(`ipv4:${addressesOf(ports)}`, credentials.createInsecure());
  context.onTestFinished(() => client.close());

  const check = promisify(client.checkLimit!).bind(client);
  return repeat(context, () => check(REQUEST));
};

interface EnvoyChanges {
  /** The name of a setting to remove. */
  readonly without?: string;
  /** Envoy replaces its connections to the nodes after this time. */
  readonly maxConnectionDuration?: string;
}

/** Envoy with the configuration of docs/envoy.md, and with the page's health check if there are several nodes. */
export function envoy({ without, maxConnectionDuration }: EnvoyChanges = {}): Load {
  return async (context, ports) => {
    const app = createServer({ keepAliveTimeout: 0 }, (_, response) => response.end());
    await once(app.listen(0, "127.0.0.1"), "listening");
    const port = await freePort();

    const { settings, listener, filter, app: appCluster, tidegate } = readEnvoyPage();
    Object.assign(listener, loopbackAddress(port));
    Object.assign(appCluster, clusterOf("app", [(app.address() as AddressInfo).port]));
    Object.assign(tidegate, clusterOf("tidegate", ports));
    if (ports.length > 1) Object.assign(tidegate, parse(envoyPageBlock("health_checks")));
    tidegate.typed_extension_protocol_options[HTTP_OPTIONS].common_http_protocol_options = {
      max_connection_duration: maxConnectionDuration,
    };
    // With this, a lost call shows as status 500. Otherwise Envoy would allow its request.
    filter.typed_config.failure_mode_deny = true;

    const kill = spawnEnvoy(
      JSON.stringify(settings, (name, value) => (name === without ? undefined : value)),
    );
    context.onTestFinished(async () => {
      await kill();
      app.close();
    });

    // Wait until Envoy listens. It rejects a request without a Host header itself, so this charges nothing.
    await eventually(() => fetchStatus({ host: "127.0.0.1", port, setHost: false }));

    const agent = new Agent({ keepAlive: true });
    return repeat(context, async () => {
      const status = await fetchStatus({ host: "127.0.0.1", port, agent });
      if (status !== 200) throw new Error(`status ${status}`);
    });
  };
}

async function fetchStatus(options: RequestOptions): Promise<number> {
  const [response] = await once(get(options), "response");
  return response.resume().statusCode;
}

/** Runs the callers in this process. */
function repeat(context: TestContext, call: () => Promise<unknown>): StopLoad {
  const outcomes: string[] = [];
  let isDone = false;

  const callers = Array.from({ length: CALLERS }, async (_, caller) => {
    await sleep((caller * INTERVAL_MS) / CALLERS);
    while (!isDone) {
      const [outcome] = await Promise.all([call().then(() => "ok", String), sleep(INTERVAL_MS)]);
      outcomes.push(outcome);
    }
  });
  context.onTestFinished(() => {
    isDone = true;
  });

  return async () => {
    isDone = true;
    await Promise.all(callers);
    return outcomes;
  };
}

/**
 * Runs the callers in another program. Its arguments are the nodes' addresses, the method, and the request in hex.
 * It prints a line with the outcome of each call, and stops when its input ends.
 */
function runProgram(
  context: TestContext,
  [program, ...args]: readonly [string, ...string[]],
  ports: readonly number[],
): StopLoad {
  const { path, requestSerialize } = METHODS.CheckLimit!;
  const call = [addressesOf(ports), path, requestSerialize(REQUEST).toString("hex")];
  const child = spawn(program, [...args, ...call], { stdio: ["pipe", "pipe", "inherit"] });
  context.onTestFinished(() => {
    child.kill("SIGKILL");
  });

  const output = text(child.stdout);
  return async () => {
    child.stdin.end();
    return (await output).trimEnd().split("\n");
  };
}
