// Services on one Redis, whose wall clocks libfaketime sets to another date. Their data outlasts a restart, so a
// test travels through time by stopping all, and starting them at a later date.

import assert from "node:assert/strict";
import { globSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type FaultProxy, startFaultProxy } from "tidegate-test-support/fault-proxy";
import { freePort } from "tidegate-test-support/free-port";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { restartTidegate, type TidegateProcess } from "tidegate-test-support/tidegate-process";
import { vi } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";

/** scripts/programs/test-programs.mjs installs the programs here. */
const CACHE = join(ROOT, "node_modules/.cache");
/** Debian's Redis does not start under libfaketime, because of its allocator. */
const REDIS_SERVER = join(CACHE, "conda/redis-server-8.8.0/bin/redis-server");
const LIBRARY = "usr/lib/*/faketime/libfaketime.so.1";

export class ShiftedDeployment {
  readonly services: TidegateProcess[] = [];
  /** Between the services and Redis. */
  readonly proxy: FaultProxy;
  readonly httpPorts: readonly number[];
  /** Those of the next start of a service. */
  settings: object;
  readonly #folder = temporaryFolder("deployment");
  readonly #redisFolder = temporaryFolder("redis");
  #redis: RedisServer | undefined;
  #offsetMs = 0;

  static async create(settings: object, services = 2): Promise<ShiftedDeployment> {
    const proxy = await startFaultProxy({ target: await freePort() });
    const httpPorts = await Array.fromAsync({ length: services }, () => freePort());
    return new ShiftedDeployment(settings, proxy, httpPorts);
  }

  private constructor(settings: object, proxy: FaultProxy, httpPorts: number[]) {
    this.settings = { store: `redis://127.0.0.1:${proxy.port}`, ...settings };
    this.proxy = proxy;
    this.httpPorts = httpPorts;
  }

  /** Starts everything, with clocks that show `date` at the real time `realMs`. */
  async start(date: string, realMs = Date.now()): Promise<void> {
    this.#offsetMs = Date.parse(date) - realMs;
    await this.startRedis();
    await Promise.all(this.httpPorts.map((_, index) => this.startService(index)));
  }

  async stop(): Promise<void> {
    await Promise.all(this.services.map((service) => service.drain()));
    await this.killRedis();
  }

  async startRedis(): Promise<void> {
    vi.stubEnv("TIDEGATE_REDIS_SERVER", REDIS_SERVER);
    const variables = Object.entries(this.#variables()).map((entry) => entry.join("="));
    const storage = ["--dir", this.#redisFolder, "--appendonly", "yes", "--appendfsync", "no"];
    this.#redis = await startRedis({ under: ["env", ...variables], args: storage });
    this.proxy.leadTo(this.#redis.port);
  }

  /** Redis has written each change to its file before it has replied, so the death of its process loses none. */
  async killRedis(): Promise<void> {
    await this.#redis?.stop();
  }

  async startService(index: number): Promise<void> {
    const data = { directory: join(this.#folder, `service-${index}`) };
    // The process inherits them.
    for (const [name, value] of Object.entries(this.#variables())) vi.stubEnv(name, value);
    const yaml = JSON.stringify({ ...this.settings, data });
    this.services[index] = await restartTidegate(yaml, this.httpPorts[index]!);
  }

  /** Kills a service as Kubernetes kills a pod: its disk goes with it. */
  async killPod(index: number): Promise<void> {
    await this.services[index]!.stop();
    rmSync(join(this.#folder, `service-${index}`), { recursive: true });
  }

  async close(): Promise<void> {
    vi.unstubAllEnvs();
    await Promise.all(this.services.map((service) => service.stop()));
    await Promise.all([this.killRedis(), this.proxy.stop()]);
  }

  #variables(): Record<string, string> {
    const [library] = globSync([join(CACHE, "debian/root", LIBRARY), `/${LIBRARY}`]);
    assert.ok(library, "libfaketime is missing");
    const offset = `+${this.#offsetMs / 1_000}`;
    return { LD_PRELOAD: library, FAKETIME: offset, FAKETIME_DONT_FAKE_MONOTONIC: "1" };
  }
}
