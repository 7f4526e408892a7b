// The nodes of the soak, the long test under faults: three services or applications, which share their counts through a
// store or by gossip. This file starts and ends their processes, and writes their configuration. A node keeps its
// position, its HTTP port and its data directory across restarts; a Member is one life of its process.

import { hash } from "node:crypto";
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "tidegate-test-support/free-port";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import {
  restartTidegate,
  startDashboard,
  type TidegateProcess,
} from "tidegate-test-support/tidegate-process";
import { adminOf } from "../../../packages/server/test/frontends/admin/support.ts";
import type { Frontend } from "../combinations/world.ts";
import { COLLECT_ON_SIGNAL } from "./growth.ts";
import { type Program, SERVICE, TOKEN } from "./programs.ts";

export const POSITIONS = [0, 1, 2] as const;
/** The policies whose counts are audited. With a store, "api" is central and "web" is hybrid. */
export const AUDITED = ["api", "web"] as const;
/** The limit of the keys that run out. */
export const SMALL_LIMIT = 40;
/** The keys "sum:*" have this limit or more, and never reach it. */
export const LARGE_LIMIT = 1e9;
/** The bucket of the policy "credit", which exists only with a store. Each node has a credit of five units. */
export const CREDIT_BUCKET = {
  capacity: 30,
  perSecond: 3,
  maxOvershoot: 0.5,
  nodes: POSITIONS.length,
};

const PERMISSIONS = ["check", "hold", "choose", "reset", "block", "admin"];
const ACCESS = {
  callers: { soak: { tokenHash: `sha256:${hash("sha256", TOKEN)}`, permissions: PERMISSIONS } },
};

/** A window that does not end during a run, so its count is the sum of all calls. */
export const totalOf = (limit: number) => [
  { name: "total", algorithm: "fixed-window", limit, window: "36500d" },
];

/** One process, from its start to its end. */
export interface Member {
  readonly position: number;
  readonly process: TidegateProcess;
  readonly frontends: readonly Frontend[];
  /** The admin API of the service, or of the application's dashboard. */
  readonly admin: ReturnType<typeof adminOf>;
  /** Whether the soak has begun to stop or kill this process. If so, calls to it may fail. */
  isEnding: boolean;
  /** Rejects each call in flight. A client may wait for a reconnection instead. */
  readonly inFlight: Set<(error: Error) => void>;
  closeFrontends(): Promise<void>;
}

export class Nodes {
  readonly directory = temporaryFolder("soak");
  /** The URL of Redis or PostgreSQL. Without it, the services gossip. */
  readonly store: string | undefined;
  /** The limit of the keys "sum:*" in the file. */
  fileLimit = LARGE_LIMIT;
  /** The lines of level "error", and those that are no JSON, of the processes that have ended. */
  readonly errors: string[] = [];
  readonly #members = new Map<number, Member>();
  readonly #ports: { http: number; peers: number }[] = [];
  readonly #respPorts: number[] = [];
  readonly #program: Program;
  #dashboard: TidegateProcess | undefined;

  constructor(store?: string, program = SERVICE) {
    this.store = store;
    this.#program = program;
  }

  get running(): Member[] {
    return [...this.#members.values()];
  }

  at(position: number): Member {
    return this.#members.get(position)!;
  }

  /** Call it before the applications start. */
  async startDashboard(): Promise<TidegateProcess> {
    const file = JSON.stringify({ store: this.store, access: ACCESS });
    this.#dashboard = await startDashboard(file, COLLECT_ON_SIGNAL);
    return this.#dashboard;
  }

  async startAll(command?: readonly string[]): Promise<void> {
    for (const _ of POSITIONS) {
      this.#ports.push({ http: await freePort(), peers: await freePort() });
    }
    await Promise.all(POSITIONS.map((position) => this.start(position, command)));
  }

  /** @param command the `tidegate` command of the version to run. */
  async start(position: number, command = this.#program.command): Promise<void> {
    // With a new port, a Redis client cannot repeat a command that the last process has carried out.
    const resp = await freePort();
    this.#respPorts[position] = resp;
    const { http } = this.#ports[position]!;
    const started = await restartTidegate(this.#configOf(position), http, [
      ...COLLECT_ON_SIGNAL,
      ...command,
    ]);

    this.#members.set(position, {
      position,
      process: started,
      ...this.#program.connect(started, resp),
      admin: adminOf((this.#dashboard ?? started).adminPort, TOKEN),
      isEnding: false,
      inFlight: new Set(),
    });
  }

  /** Ends a process while it gets calls: by SIGTERM ("drain") or by SIGKILL ("stop"). */
  async end(position: number, how: "drain" | "stop"): Promise<void> {
    const member = this.at(position);
    member.isEnding = true;
    await member.process[how]();

    this.#members.delete(position);
    await member.closeFrontends();
    for (const reject of member.inFlight) reject(new Error("the service has ended"));
    this.#collectErrors(member.process);
  }

  /** Writes another limit into the files, which the nodes watch. */
  reload(): void {
    this.fileLimit += 1;
    for (const { position, process } of this.running) {
      // Rename it into place, so that no node reads half a file.
      writeFileSync(`${process.file}.new`, this.#configOf(position));
      renameSync(`${process.file}.new`, process.file);
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.running.map(({ position }) => this.end(position, "stop")));
    if (this.#dashboard === undefined) return;
    await this.#dashboard.stop();
    this.#collectErrors(this.#dashboard);
  }

  #collectErrors({ log }: TidegateProcess): void {
    const lines = log().split("\n");
    this.errors.push(...lines.filter(isErrorLine));
  }

  /** Returns the configuration file of a node. */
  #configOf(position: number): string {
    const { store } = this;
    const members = this.#ports.map(({ peers }) => `127.0.0.1:${peers}`);
    const peers = { port: this.#ports[position]!.peers, members, secret: TOKEN };
    const forwardAuthEndpoint = (cost: number) => [
      `cost-${cost}`,
      { policy: "web", key: "header:X-Caller", cost },
    ];
    const envoyRule = {
      key: "rule",
      value: "own",
      descriptors: [{ key: "caller", policy: "web" }],
    };

    return JSON.stringify({
      ...(store ? { store } : { coordination: "gossip", peers }),
      data: { directory: join(this.directory, `node-${position}`) },
      resp: { port: this.#respPorts[position], throttlePolicy: store && "api" },
      access: ACCESS,
      policies: this.#policies(),
      forwardAuth: Object.fromEntries([1, 2, 3].map(forwardAuthEndpoint)),
      envoy: { domains: { edge: { descriptors: [envoyRule] } } },
    });
  }

  #policies(): object {
    const auditedPolicy = (coordination: string) => ({
      ...(this.store && { coordination, timeout: "1s", onStoreFailure: "deny" }),
      limits: totalOf(SMALL_LIMIT),
      overrides: [{ key: "sum:*", limits: totalOf(this.fileLimit) }],
    });
    const limits = [
      { name: "bucket", algorithm: "token-bucket", capacity: 5, refill: "5/s" },
      { name: "window", algorithm: "sliding-window", limit: 10, window: "2s" },
    ];
    const limitsWithEntries = [
      { name: "log", algorithm: "sliding-log", limit: 10, window: "2s" },
      { name: "permits", algorithm: "concurrency", limit: 2, ttl: "2s" },
    ];

    return {
      api: auditedPolicy("central"),
      // With thresholds, the store counts every unit, so that `usage` can audit them.
      web: { ...auditedPolicy("hybrid"), thresholds: { total: ["100%"] } },
      ...(this.store && { credit: creditPolicy() }),
      // Each key of these two comes once, and must leave no trace.
      visitors: {
        ...(this.store && { coordination: "hybrid", maxOvershoot: 1, onStoreFailure: "share" }),
        limits,
      },
      jobs: { limits: this.store ? limitsWithEntries : limits },
    };
  }
}

/** The store lacks the units on credit, so the audit holds only the answers of this policy against its bounds. */
function creditPolicy(): object {
  const bucketOf = (capacity: number, perSecond: number) => [
    { name: "bucket", algorithm: "token-bucket", capacity, refill: `${perSecond}/s` },
  ];
  return {
    coordination: "hybrid",
    maxOvershoot: CREDIT_BUCKET.maxOvershoot,
    timeout: "1s",
    onStoreFailure: "deny",
    limits: bucketOf(CREDIT_BUCKET.capacity, CREDIT_BUCKET.perSecond),
    // This limit is long, so the soak meets both kinds of credit. A node earns its base credit at once.
    overrides: [{ key: "sum:*", limits: bucketOf(100_000, 1_000) }],
  };
}

function isErrorLine(line: string): boolean {
  const isPlainText = line !== "" && !line.startsWith("{");
  return isPlainText || /"level":"(error|fatal)"/.test(line);
}
