// The process of an application as a node without ports. It reports its traffic and writes the history, with the same
// code as the service. All limiters that join with the same name and Redis belong to one node, so the dashboard lists
// each process once. The node ends when its last limiter closes. Its parts:
//
//   limiters    each applies the operator's changes, and publishes the policies of its code (joined-limiter.ts)
//   cluster     reads those changes from Redis, and sends this node's reports
//   recorder    writes the history

import type { Limiter } from "tidegate";
import { type StoreLink, shortFormLimiters } from "tidegate/internal";
import { scaleTimeout } from "tidegate/internal/platform";
import type { RedisCommands } from "tidegate/internal/redis";
import {
  type ControlState,
  digestOf,
  Problems,
  Recorder,
  ROTATE_EVERY_MS,
  SharedClock,
} from "tidegate-control";
import { type Logger, systemTimers as timers } from "tidegate-control/base";
import { ThroughRedis } from "tidegate-control/redis";
import manifest from "../package.json" with { type: "json" };
import { HistorySettings } from "./history-settings.ts";
import { JoinedLimiter, type LinkedHandle } from "./joined-limiter.ts";
import { createWarningLogger } from "./limiter-hooks.ts";
import { MissingLimits } from "./missing-limits.ts";
import { NodeStatus } from "./node-status.ts";
import { type ProcessNode, registerNode } from "./process-nodes.ts";
import { beforeExit } from "./runtime/host.ts";
import { WatchedRedis } from "./watched-redis.ts";

/** Dozens of processes may stop together, and starve each other. */
const LAST_WRITE_TIMEOUT_MS = 8_000;
/** Longer than the start of a limiter takes if Redis is down. */
const CHECK_MISSING_EVERY_MS = 5_000;

const JOINED_TWICE =
  "another limiter with the same policies has joined in this process, as happens with bundles and hot reloads; " +
  "pass a name as singleton to createLimiter(), so that there is only one";

export class ApplicationNode implements ProcessNode {
  readonly application: string;
  readonly #link: StoreLink;
  readonly #limiters = new Set<JoinedLimiter>();
  readonly #clock = new SharedClock(timers);
  readonly #history = new HistorySettings();
  readonly #redis: WatchedRedis;
  readonly #status: NodeStatus;
  /** The problems that belong to no single limiter. */
  readonly #problems: Problems;
  readonly #cluster: ThroughRedis;
  readonly #recorder: Recorder;
  readonly #cleanups: readonly (() => unknown)[];
  /** Set once the last limiter has left. */
  #closing: Promise<void> | undefined;

  /** Takes the internals of the first limiter, which also receives the node's warnings. Call add() for it next. */
  constructor({ context, link }: LinkedHandle, application: string) {
    const logger = createWarningLogger(context.telemetry!.onWarning!);
    this.application = application;
    this.#link = link;
    this.#redis = new WatchedRedis(link.connect() as RedisCommands);
    this.#status = new NodeStatus(this.#redis);
    this.#problems = new Problems(logger, timers);

    const { name, unregister } = registerNode(this);
    this.#cluster = this.#createCluster(name);
    this.#recorder = this.#createRecorder(name, logger);
    this.#cleanups = [unregister, ...this.#startBackgroundWork()];
  }

  isOn(link: StoreLink): boolean {
    return link.prefix === this.#link.prefix && link.server() === this.#link.server();
  }

  add(limiter: Limiter, internals: LinkedHandle) {
    const joined = new JoinedLimiter(limiter, internals, {
      application: this.application,
      redis: this.#redis,
      cluster: this.#cluster,
      clock: this.#clock,
      telemetry: this.#status.telemetry,
      history: this.#history,
    });

    // The warning does not fit limitRequests(): two calls may share a name on purpose, and it takes no `singleton`.
    const isShortForm = [...shortFormLimiters().keys()].some(
      ({ context }) => context === internals.context,
    );
    const hasTwin = [...this.#limiters].some((other) => policyNames(other) === policyNames(joined));
    if (hasTwin && !isShortForm) joined.logger.warn({}, JOINED_TWICE);

    this.#limiters.add(joined);
    return { ready: joined.ready, clock: this.#clock, close: () => this.#remove(joined) };
  }

  async #remove(joined: JoinedLimiter): Promise<void> {
    this.#limiters.delete(joined);
    if (this.#limiters.size === 0) this.#closing ??= this.#leave();
    await Promise.all([joined.stop(), this.#closing]);
  }

  async #leave(): Promise<void> {
    for (const cleanUp of this.#cleanups) cleanUp();
    await this.#recorder.close(scaleTimeout(LAST_WRITE_TIMEOUT_MS));
    await this.#cluster.close();
  }

  #createCluster(name: string): ThroughRedis {
    const identity = {
      name,
      application: this.application,
      startedAt: timers.timestamp(),
      version: manifest.version,
      store: "Redis",
    };
    const node = { name, report: () => this.#status.report(identity, this.#combineLimiters()) };
    return new ThroughRedis(this.#redis, this.#link.prefix, node, timers);
  }

  #createRecorder(name: string, logger: Logger): Recorder {
    return new Recorder({
      node: name,
      settings: this.#history,
      store: this.#cluster.steps,
      readiness: { check: () => this.#status.health() },
      telemetry: this.#status.telemetry,
      timers,
      logger,
    });
  }

  /** Returns the functions that stop it. */
  #startBackgroundWork(): (() => unknown)[] {
    const missingLimits = new MissingLimits(this.#link);
    const reportMissing = () => this.#problems.set("applications", missingLimits.check());
    const removeAll = () => Promise.all([...this.#limiters].map((joined) => this.#remove(joined)));
    return [
      timers.every(ROTATE_EVERY_MS, () => this.#status.telemetry.rotate(), { isAligned: true }),
      timers.every(CHECK_MISSING_EVERY_MS, reportMissing),
      beforeExit(removeAll),
    ];
  }

  /** A node has the problems of all its limiters, and the revision of the one that is furthest behind. */
  #combineLimiters(): ControlState {
    const followers = [...this.#limiters].map(({ follower }) => follower);
    const revisions = followers.map(({ policies }) => policies.revision).sort((a, b) => a - b);
    const hashes = new Set(followers.map(({ policies }) => policies.fileHash).sort());
    const problems = [...followers.map((follower) => follower.problems), this.#problems];

    return {
      policies: { revision: revisions[0] ?? 0, fileHash: digestOf([...hashes])! },
      problems: {
        all: () => [...new Set(problems.flatMap((source) => source.all()))],
        since: problems.flatMap(({ since }) => since ?? []).sort()[0],
      },
    };
  }
}

function policyNames({ code }: JoinedLimiter): string {
  return Object.keys(code.published.policies).join();
}
