// Replays what Kubernetes does to the chart's pods, with processes on addresses of Linux's loopback. The delays and the
// variables come from the rendered chart. CoreDNS is real, and has the cache of a cluster.

import assert from "node:assert/strict";
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { renameSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { TIDEGATE_COMMAND } from "tidegate-test-support/tidegate-process";
import type { TestContext } from "vitest";
import { parse } from "yaml";
import { systemTimer } from "../../../packages/tidegate/src/runtime/system.ts";
import { ROOT } from "../../tidy/repository-files.ts";

/** The DNS name of the headless Service, which has the addresses of the ready pods. */
export const HEADLESS = "headless.test";
/** The DNS name under which the pods find each other. It has all pods, ready or not. */
const PEERS = "peers.test";
/** A module that makes a pod resolve names from the file in its variable HOSTS_FILE. */
const HOSTS_FILE = `${ROOT}packages/server/test/node/peers/hosts-file.ts`;

/** Waits in real time, because DNS caches and the clients of other languages have no manual clock. */
export const waitSeconds = (seconds: number) =>
  new Promise<void>((resolve) => systemTimer.after(1_000 * seconds, resolve));

let clusters = 0;

export class ReplayedCluster {
  /** Each cluster has addresses of its own, so that several can run at once. */
  readonly #subnet = `127.${100 + clusters++}.${process.pid % 250}`;
  readonly dns = { address: `${this.#subnet}.1`, port: 5300 };
  /** IP addresses of the ready pods, oldest first. */
  ready: string[] = [];
  /** The log of all pods. */
  log = "";
  readonly #pods = new Map<string, ChildProcess>();
  readonly #folder = temporaryFolder("cluster");
  readonly #context: TestContext;
  readonly #env: NodeJS.ProcessEnv;
  readonly #deployment;
  readonly #container;
  /** The last byte of the newest pod's address. */
  #lastPod = 10;

  /** Without `redisUrl`, the pods use gossip. */
  constructor(context: TestContext, config: string, redisUrl?: string) {
    this.#context = context;
    this.#deployment = renderDeployment(redisUrl ? "redis" : "gossip");
    this.#container = this.#deployment.template.spec.containers[0];

    this.#env = { ...process.env, TIDEGATE_CONFIG: this.#write("tidegate.yaml", config) };
    for (const { name, value } of this.#container.env) {
      // A variable without a value comes from a Secret.
      this.#env[name] = value ?? redisUrl ?? "the-secret-of-the-peers";
    }

    this.#updateDns();
    this.#startCoreDns();
    if (redisUrl === undefined) void this.#relayPeers();
  }

  /** Asks the cluster's DNS, which then caches the answer for up to 30 seconds. */
  lookUp(name: string): Promise<string[]> {
    const resolver = new Resolver();
    resolver.setServers([`${this.dns.address}:${this.dns.port}`]);
    return resolver.resolve4(name);
  }

  /** Opens a Service on 127.0.0.1, and returns its port. It gives new connections to the ready pods in turn. */
  async openService(targetPort: number): Promise<number> {
    let turn = 0;
    const server = createServer({ noDelay: true }, (client) => {
      const ip = this.ready[turn % this.ready.length]!;
      turn += 1;
      const pod = connect(targetPort, ip).setNoDelay();
      client.on("error", () => pod.destroy()).pipe(pod);
      pod.on("error", () => client.destroy()).pipe(client);
    });
    await once(server.listen(0, "127.0.0.1").unref(), "listening");
    return (server.address() as AddressInfo).port;
  }

  /** Starts pods or stops the newest ones, until `replicas` are ready. */
  async scale(replicas: number): Promise<void> {
    const added = Array.from({ length: replicas - this.ready.length }, () => this.#startPod());
    await Promise.all([...added, ...this.ready.slice(replicas).map((ip) => this.#stopPod(ip))]);
  }

  /** Replaces the pods one by one. */
  async update(): Promise<void> {
    const removals = [];
    for (const ip of [...this.ready]) {
      await this.#startPod();
      await waitSeconds(this.#deployment.minReadySeconds ?? 0);
      removals.push(this.#stopPod(ip));
    }
    await Promise.all(removals);
  }

  #startCoreDns(): void {
    const plugins = `hosts ${this.#folder}/hosts {\nttl 30\nreload 100ms\n}\nloadbalance\ncache 30`;
    const server = `.:${this.dns.port} {\nbind ${this.dns.address}\n${plugins}\n}\n`;
    this.#spawn("coredns", ["-conf", this.#write("Corefile", server)], process.env);
  }

  /** Starts a pod, and makes it ready once its probe passes. */
  async #startPod(): Promise<void> {
    this.#lastPod += 1;
    const ip = `${this.#subnet}.${this.#lastPod}`;
    const env = {
      ...this.#env,
      POD_IP: ip,
      TIDEGATE_HOST: ip,
      TIDEGATE_DATA_DIRECTORY: `${this.#folder}/${ip}`,
      HOSTS_FILE: `${this.#folder}/peers`,
    };
    const args = ["--import", HOSTS_FILE, TIDEGATE_COMMAND, "serve"];
    this.#pods.set(ip, this.#spawn(process.execPath, args, env));
    this.#updateDns();

    const probe = async () =>
      assert.ok((await fetch(`http://${ip}:8082/readyz`).catch(() => undefined))?.ok, this.log);
    await eventually(probe, 180_000, 1_000 * this.#container.readinessProbe.periodSeconds);
    this.ready.push(ip);
    this.#updateDns();
  }

  /** As Kubernetes does: takes the pod out of the Services, waits for its preStop hook, and sends SIGTERM. */
  async #stopPod(ip: string): Promise<void> {
    const pod = this.#pods.get(ip)!;
    this.ready = this.ready.filter((other) => other !== ip);
    this.#updateDns();

    await waitSeconds(this.#container.lifecycle.preStop.sleep.seconds);
    assert.ok(pod.kill("SIGTERM"), this.log);
    await once(pod, "exit");
    this.#pods.delete(ip);
    this.#updateDns();
  }

  /** Writes the records for CoreDNS: the peers' name has all pods, and the headless Service only the ready ones. */
  #updateDns(): void {
    const peers = [...this.#pods.keys()].map((ip) => `${ip} ${PEERS}\n`);
    this.#write("hosts", [...peers, ...this.ready.map((ip) => `${ip} ${HEADLESS}\n`)].join(""));
  }

  /** The system's resolver cannot use another server, so the pods read the answers of CoreDNS from a file. */
  async #relayPeers(): Promise<void> {
    let hasEnded = false;
    this.#context.onTestFinished(() => {
      hasEnded = true;
    });

    while (!hasEnded) {
      await waitSeconds(1);
      const addresses = await this.lookUp(PEERS).catch(() => undefined);
      if (addresses) this.#write("peers", addresses.join(" "));
    }
  }

  /** Replaces a file at once, so that no reader sees half of it. Returns its path. */
  #write(name: string, text: string): string {
    const file = `${this.#folder}/${name}`;
    writeFileSync(`${file}.new`, text);
    renameSync(`${file}.new`, file);
    return file;
  }

  #spawn(command: string, args: string[], env: NodeJS.ProcessEnv): ChildProcess {
    const child = spawn(command, args, { env, stdio: ["ignore", "ignore", "pipe"] });
    child.stderr.on("data", (text) => (this.log += text));
    this.#context.onTestFinished(() => {
      child.kill("SIGKILL");
    });
    return child;
  }
}

/** Returns the `spec` of the chart's Deployment. */
function renderDeployment(counts: "redis" | "gossip") {
  const settings = ["--set", `counts.${counts}Secret=any`];
  const args = ["template", `${ROOT}deploy/helm`, ...settings, "-s", "templates/deployment.yaml"];
  return parse(String(execFileSync("helm", args))).spec;
}
