// One limiter of an application's node. It follows the log of changes with the same code as the service, and publishes
// the policies of its code. Its traffic goes to the node.

import type { Limiter } from "tidegate";
import type { DashboardHandle, StoreLink } from "tidegate/internal";
import {
  type Change,
  type Follower,
  followChanges,
  isAction,
  MINUTE_MS,
  POLL_MS,
  type ServiceTelemetry,
  type SharedClock,
} from "tidegate-control";
import { type Logger, sleep, systemTimers as timers } from "tidegate-control/base";
import type { ThroughRedis } from "tidegate-control/redis";
import { runActionIfOurs } from "./action-runner.ts";
import type { CodePolicies } from "./code-policies.ts";
import type { HistorySettings } from "./history-settings.ts";
import { attachToLimiter, createWarningLogger } from "./limiter-hooks.ts";
import { Publisher } from "./publisher.ts";
import type { WatchedRedis } from "./watched-redis.ts";

/** The internals of a limiter that has a Redis. */
export type LinkedHandle = DashboardHandle & { readonly link: StoreLink };

/** The parts of a node that all its limiters use. */
interface NodeParts {
  readonly application: string;
  readonly redis: WatchedRedis;
  readonly cluster: ThroughRedis;
  readonly clock: SharedClock;
  readonly telemetry: ServiceTelemetry;
  readonly history: HistorySettings;
}

/** The start tries to reach Redis for this long. */
const START_TIMEOUT_MS = 3_000;
const PUBLISHER_TICK_MS = 1_000;
/** An application has no frontends that could restrict its policies. */
const NO_RULES = { validate() {}, keyForms: new Map() };

export class JoinedLimiter {
  /** Resolves once the operator's changes are in force, or Redis has proved unreachable. */
  readonly ready: Promise<void>;
  /** Follows the operator's changes, and applies them to the limiter. */
  readonly follower: Follower;
  readonly code: CodePolicies;
  readonly logger: Logger;
  readonly #limiter: Limiter;
  readonly #internals: LinkedHandle;
  readonly #node: NodeParts;
  readonly #cleanups: readonly (() => unknown)[];
  /** Set by the first call of stop(). */
  #stopping: Promise<unknown> | undefined;

  constructor(limiter: Limiter, internals: LinkedHandle, node: NodeParts) {
    const { context, link, region } = internals;
    const { application, redis, telemetry, history } = node;
    this.#limiter = limiter;
    this.#internals = internals;
    this.#node = node;
    this.logger = createWarningLogger(context.telemetry!.onWarning!);
    this.follower = this.#createFollower();
    this.code = attachToLimiter(internals, this.follower.policies, telemetry);

    const publisher = new Publisher({
      redis,
      prefix: link.prefix,
      code: this.code,
      problems: this.follower.problems,
      history,
      facts: { application, hasHashTag: link.hasHashTag, region },
    });

    // The background work starts last, because it uses all of the above.
    this.#cleanups = [
      link.listen({ onWarning: (warning) => telemetry.onWarning(warning) }),
      timers.every(PUBLISHER_TICK_MS, publisher.publishIfDue),
    ];
    this.follower.changes.follow(node.cluster);
    this.ready = keepProcessAliveDuring(this.#catchUp(publisher));
  }

  stop(): Promise<unknown> {
    this.#stopping ??= Promise.all([
      ...this.#cleanups.map((cleanUp) => cleanUp()),
      this.follower.stop(),
    ]);
    return this.#stopping;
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
      telemetry: this.#node.telemetry,
      timers,
      sharedClock: this.#node.clock,
      logger: this.logger,
      applied: (changes: readonly Change[]) => {
        for (const change of changes) {
          if (isAction(change.kind)) this.#runAction(change);
        }
      },
    };
    return followChanges(options, NO_RULES);
  }

  /** Loads the operator's changes, and then publishes the policies. After the timeout, the polls take over. */
  async #catchUp(publisher: Publisher): Promise<void> {
    const { changes, problems } = this.follower;
    const deadlineMs = timers.now() + START_TIMEOUT_MS;
    while (this.#stopping === undefined) {
      await changes.catchUpFirst();
      if (changes.hasSynced) return publisher.publishIfDue();

      if (timers.now() > deadlineMs) {
        const { failure } = this.#node.redis;
        const problem =
          failure === undefined
            ? `some blocks, plans and overrides do not apply: ${changes.failure}`
            : `blocks, plans and overrides do not apply until Redis is reachable: ${failure}`;
        problems.set("sync", [problem]);
        return;
      }
      await sleep(POLL_MS, timers);
    }
  }

  /** Carries out a change that acts on counts, such as a reset. Never rejects. */
  async #runAction(change: Change): Promise<void> {
    const policy = this.follower.policies.byName.get(change.policy);
    if (policy === undefined) return;

    const target = {
      limiter: this.#limiter,
      link: this.#internals.link,
      redis: this.#node.redis,
      clock: this.#node.clock,
    };
    try {
      await runActionIfOurs(target, change, policy.coordination);
    } catch (reason) {
      if (this.#stopping !== undefined) return;
      this.logger.warn({ reason }, `the ${change.kind} #${change.revision} failed; run it again`);
    }
  }
}

/** The connection and the timers of a node keep no process alive, but an application awaits its start. */
function keepProcessAliveDuring(work: Promise<void>): Promise<void> {
  // A pending timer keeps the process alive. Its delay only has to be longer than any start.
  const cancelTimer = timers.after(60 * MINUTE_MS, () => {});
  return work.finally(cancelTimer);
}
