// The limiter of an application as a node without ports. It follows the log of changes, reports its traffic and writes
// the history, with the same code as the service. Its parts are built in this order, each on the earlier ones:
//
//   follower    applies the operator's changes to the limiter
//   cluster     reads those changes from Redis, and sends this node's reports
//   publisher   publishes the policies of the code, and receives the settings of the history
//   recorder    writes the history

import type { Limiter } from "tidegate";
import type { DashboardHandle, StoreLink } from "tidegate/internal";
import type { RedisCommands } from "tidegate/internal/redis";
import {
  type Change,
  type Follower,
  followChanges,
  isAction,
  MINUTE_MS,
  POLL_MS,
  Recorder,
  ROTATE_EVERY_MS,
  SharedClock,
} from "tidegate-control";
import { type Logger, sleep, systemTimers as timers } from "tidegate-control/base";
import { ThroughRedis } from "tidegate-control/redis";
import manifest from "../package.json" with { type: "json" };
import { runActionIfOurs } from "./action-runner.ts";
import { attachToLimiter, createWarningLogger } from "./limiter-hooks.ts";
import { reserveNodeName } from "./node-name.ts";
import { NodeStatus } from "./node-status.ts";
import { Publisher } from "./publisher.ts";
import { beforeExit } from "./runtime/host.ts";
import { WatchedRedis } from "./watched-redis.ts";

/** The internals of a limiter that has a Redis. */
type LinkedHandle = DashboardHandle & { readonly link: StoreLink };

/** The start tries to reach Redis for this long. */
const START_TIMEOUT_MS = 3_000;
/** Dozens of processes may stop together, and starve each other. */
const LAST_WRITE_TIMEOUT_MS = 8_000;
const PUBLISHER_TICK_MS = 1_000;
/** An application has no frontends that could restrict its policies. */
const NO_RULES = { validate() {}, keyForms: new Map() };

export class ApplicationNode {
  /** Resolves once the operator's changes are in force, or Redis has proved unreachable. */
  readonly ready: Promise<void>;
  readonly clock = new SharedClock(timers);
  readonly #limiter: Limiter;
  readonly #internals: LinkedHandle;
  readonly #redis: WatchedRedis;
  readonly #logger: Logger;
  readonly #status: NodeStatus;
  /** Follows the operator's changes, and applies them to the limiter. */
  readonly #follower: Follower;
  readonly #cluster: ThroughRedis;
  readonly #recorder: Recorder;
  readonly #cleanups: readonly (() => unknown)[];
  /** Set by the first call of close(). */
  #closing: Promise<void> | undefined;

  constructor(limiter: Limiter, internals: LinkedHandle, application: string) {
    const { context, link, region } = internals;
    const { prefix, hasHashTag } = link;
    this.#limiter = limiter;
    this.#internals = internals;
    this.#redis = new WatchedRedis(link.connect() as RedisCommands);
    this.#status = new NodeStatus(this.#redis);
    this.#logger = createWarningLogger(context.telemetry!.onWarning!);
    this.#follower = this.#createFollower();

    const codePolicies = attachToLimiter(
      internals,
      this.#follower.policies,
      this.#status.telemetry,
    );
    const { name, release } = reserveNodeName(
      application,
      Object.keys(codePolicies.published.policies),
      this.#logger,
    );
    this.#cluster = this.#createCluster(name, application, this.#follower);
    const publisher = new Publisher({
      redis: this.#redis,
      prefix,
      code: codePolicies,
      problems: this.#follower.problems,
      facts: { application, hasHashTag, region },
    });
    this.#recorder = this.#createRecorder(name, this.#cluster, publisher);

    // The background work starts last, because it uses all of the above.
    this.#cleanups = [release, ...this.#startBackgroundWork(publisher)];
    this.#follower.changes.follow(this.#cluster);
    this.ready = keepProcessAliveDuring(this.#catchUp(publisher));
  }

  close(): Promise<void> {
    this.#closing ??= this.#leave();
    return this.#closing;
  }

  async #leave(): Promise<void> {
    const cleanedUp = this.#cleanups.map((cleanUp) => cleanUp());
    await Promise.all([
      ...cleanedUp,
      this.#recorder.close(LAST_WRITE_TIMEOUT_MS),
      this.#follower.stop(),
    ]);
    await this.#cluster.close();
  }

  #createFollower(): Follower {
    const { context, region, gossip, compilePolicy } = this.#internals;
    const options = {
      configuration: { policies: {}, region, peers: gossip },
      isShared: true,
      isApplication: true,
      defaultCoordination: context.entries.coordinationOf("", { limits: [] }),
      entries: context.entries,
      compilePolicy,
      telemetry: this.#status.telemetry,
      timers,
      sharedClock: this.clock,
      logger: this.#logger,
      applied: (changes: readonly Change[]) => {
        for (const change of changes) {
          if (isAction(change.kind)) this.#runAction(change);
        }
      },
    };
    return followChanges(options, NO_RULES);
  }

  #createCluster(name: string, application: string, follower: Follower): ThroughRedis {
    const identity = {
      name,
      application,
      startedAt: timers.timestamp(),
      version: manifest.version,
      store: "Redis",
    };
    const node = { name, report: () => this.#status.report(identity, follower) };
    return new ThroughRedis(this.#redis, this.#internals.link.prefix, node, timers);
  }

  #createRecorder(name: string, cluster: ThroughRedis, publisher: Publisher): Recorder {
    return new Recorder({
      node: name,
      settings: publisher.history,
      store: cluster.steps,
      readiness: { check: () => this.#status.health() },
      telemetry: this.#status.telemetry,
      timers,
      logger: this.#logger,
    });
  }

  /** Returns the functions that stop it. */
  #startBackgroundWork(publisher: Publisher): (() => unknown)[] {
    const { telemetry } = this.#status;
    return [
      this.#internals.link.listen({ onWarning: (warning) => telemetry.onWarning(warning) }),
      timers.every(ROTATE_EVERY_MS, () => telemetry.rotate(), { isAligned: true }),
      timers.every(PUBLISHER_TICK_MS, publisher.publishIfDue),
      beforeExit(() => this.close()),
    ];
  }

  /** Loads the operator's changes, and then publishes the policies. After the timeout, the polls take over. */
  async #catchUp(publisher: Publisher): Promise<void> {
    const { changes, problems } = this.#follower;
    const deadlineMs = timers.now() + START_TIMEOUT_MS;
    while (this.#closing === undefined) {
      await changes.catchUpFirst();
      if (changes.hasSynced) return publisher.publishIfDue();

      if (timers.now() > deadlineMs) {
        const problem = `blocks, plans and overrides do not apply until Redis is reachable: ${this.#redis.failure}`;
        problems.set("sync", [problem]);
        return;
      }
      await sleep(POLL_MS, timers);
    }
  }

  /** Carries out a change that acts on counts, such as a reset. Never rejects. */
  async #runAction(change: Change): Promise<void> {
    const policy = this.#follower.policies.byName.get(change.policy);
    if (policy === undefined) return;

    const target = {
      limiter: this.#limiter,
      link: this.#internals.link,
      redis: this.#redis,
      clock: this.clock,
    };
    try {
      await runActionIfOurs(target, change, policy.coordination);
    } catch (reason) {
      if (this.#closing !== undefined) return;
      this.#logger.warn({ reason }, `the ${change.kind} #${change.revision} failed; run it again`);
    }
  }
}

/** The connection and the timers of a node keep no process alive, but an application awaits its start. */
function keepProcessAliveDuring(work: Promise<void>): Promise<void> {
  // A pending timer keeps the process alive. Its delay only has to be longer than any start.
  const cancelTimer = timers.after(60 * MINUTE_MS, () => {});
  return work.finally(cancelTimer);
}
