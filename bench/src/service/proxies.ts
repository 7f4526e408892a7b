// `npm run bench -- proxies [PATH]`: requests per second through a real nginx and a real Envoy, with and without the
// limiter.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import type { TidegateProcess } from "tidegate-test-support/tidegate-process";
import { startEnvoy, typed } from "../../../test/outside/proxies/envoy-process.ts";
import { readTotals } from "../against/grpc.ts";
import type { Benchmark, Effort } from "../benchmark.ts";
import type { Section } from "../report/section.ts";
import { httpLoad, type Load } from "./loads.ts";
import { type Peer, programOf } from "./peers.ts";
import { checkoutsOf, measure, startCheckout, type Target } from "./targets.ts";

type RunningProxy = Omit<Peer, "pid">;

const PROXIES = [
  {
    name: "nginx",
    start: startNginx,
    how: "nginx has one worker and the configuration of docs/forward-auth.md, and serves a small file.",
  },
  {
    name: "Envoy",
    start: startLimitedEnvoy,
    how: "Envoy has one worker and the rate limit filter with one descriptor, in front of nginx alone.",
  },
];

/** @param other path of a checkout whose service is measured in the same run. */
export function createProxiesBenchmark(other?: string): Benchmark {
  const checkouts = checkoutsOf(other);
  return {
    name: "proxies",
    async *run(effort) {
      const services = new Map<string, TidegateProcess>();
      try {
        for (const [checkout, suffix] of checkouts)
          services.set(`with Tidegate${suffix}`, await startCheckout(checkout));
        for (const proxy of PROXIES) yield await measureProxy(proxy, services, effort);
      } finally {
        await Promise.all(Array.from(services.values(), (service) => service.stop()));
      }
    },
  };
}

async function measureProxy(
  { name, start, how }: (typeof PROXIES)[number],
  services: ReadonlyMap<string, TidegateProcess>,
  effort: Effort,
): Promise<Section> {
  const running = [await start()];
  const targets: Target[] = [
    [`${name} alone`, { pid: Number.NaN }, httpLoad(running[0]!.port, "/page")],
  ];
  const checks: (() => Promise<void>)[] = [];
  try {
    for (const [contender, service] of services) {
      const proxy = await start(service);
      running.push(proxy);
      const { load, check } = await withCount(httpLoad(proxy.port, "/page"), service);
      targets.push([`${name} ${contender}`, service, load]);
      checks.push(check);
    }
    const measured = await measure(targets, effort);
    for (const check of checks) await check();
    return {
      title: `Through ${name}`,
      how:
        `${how} h2load sends on 32 connections. The service has one core and h2load another; the proxy may use both. ` +
        "The processor time is that of the service.",
      ...measured,
      isInverse: false,
    };
  } finally {
    await Promise.all(running.map((proxy) => proxy.stop()));
  }
}

/** Both proxies let requests pass if the limiter fails, which would look fast. Then `check` throws. */
async function withCount(uncounted: Load, service: TidegateProcess) {
  const before = await readTotals(service);
  let requests = 0;
  const load: Load = async (durationMs) => {
    const result = await uncounted(durationMs);
    requests += result.requests;
    return result;
  };
  const check = async () => {
    const decisions = (await readTotals(service)).decisions - before.decisions;
    if (decisions < requests)
      throw new Error(`only ${decisions} of ${requests} requests were decided`);
  };
  return { load, check };
}

async function startNginx(service?: TidegateProcess): Promise<RunningProxy> {
  const port = await freePort();
  const { code } = codeBlocks("docs/forward-auth.md").find((block) =>
    block.code.startsWith("# nginx.conf"),
  )!;
  const configuration = code
    .replace("listen 8000", `listen 127.0.0.1:${port}`)
    .replace("127.0.0.1:8080", `127.0.0.1:${service?.httpPort ?? 1}`)
    .replace("proxy_pass http://127.0.0.1:3000;", `root .; ${service ? "" : "auth_request off;"}`);
  const directory = mkdtempSync(join(tmpdir(), "tidegate-nginx-"));
  // The worker may run as another user.
  chmodSync(directory, 0o755);
  writeFileSync(join(directory, "nginx.conf"), configuration);
  writeFileSync(join(directory, "page"), "ok");
  const args = ["-p", directory, "-c", "nginx.conf", "-e", "stderr", "-g", "daemon off;"];
  const nginx = spawn(programOf("nginx"), args, { stdio: "inherit" });
  const exited = once(nginx, "exit");
  // Not SIGKILL: nginx must stop its worker.
  const stop = async () => {
    process.off("exit", stop);
    nginx.kill("SIGTERM");
    await exited;
    rmSync(directory, { recursive: true });
  };
  process.on("exit", stop);
  await eventually(() => fetch(`http://127.0.0.1:${port}/page`));
  return { port, stop };
}

async function startLimitedEnvoy(service?: TidegateProcess): Promise<RunningProxy> {
  const filter = {
    ...typed("filters.http.ratelimit.v3.RateLimit"),
    domain: "edge",
    timeout: "1s",
    rate_limits: [
      { actions: [{ generic_key: { descriptor_key: "a", descriptor_value: "user:42" } }] },
    ],
    rate_limit_service: {
      transport_api_version: "V3",
      grpc_service: { envoy_grpc: { cluster_name: "tidegate" } },
    },
  };
  const app = await startNginx();
  const envoy = await startEnvoy({
    appPort: app.port,
    grpcPorts: [service?.grpcPort ?? 1],
    filters: service ? [{ name: "envoy.filters.http.ratelimit", typed_config: filter }] : [],
  });
  return { port: envoy.port, stop: () => envoy.stop().then(app.stop) };
}
