// The limiter of an application as a node without ports. It follows the log of changes, reports its traffic and writes
// the history, with the same code as the service.

import { hostname } from "node:os";
import { threadId } from "node:worker_threads";
import type { Limiter, Warning } from "tidegate";
import type { DashboardHandle, StoreLink } from "tidegate/internal";
import { sharedByCopies } from "tidegate/internal/platform";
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
  runAction,
  ServiceTelemetry,
  SharedClock,
  type StoreHealth,
  writeReport,
} from "tidegate-control";
import { type Logger, sleep, systemTimers as timers, toMs } from "tidegate-control/base";
import { ThroughRedis } from "tidegate-control/redis";
import manifest from "../package.json" with { type: "json" };
import { CodePolicies } from "./code-policies.ts";
import { Publisher } from "./publisher.ts";
import { beforeExit } from "./runtime/host.ts";
import { WatchedRedis } from "./watched-redis.ts";

type Parts = DashboardHandle & { readonly link: StoreLink };

/** The start tries to reach Redis for this long. */
const START_MS = 3_000;
/** Dozens of processes may stop together, and starve each other. */
const LAST_WRITE_MS = 8_000;
const NO_RULES = { validate() {}, keyForms: new Map() };

export class ApplicationNode {
  readonly ready: Promise<void>;
  readonly clock = new SharedClock(timers);
  readonly #limiter: Limiter;
  readonly #parts: Parts;
  readonly #redis: WatchedRedis;
  readonly #telemetry = new ServiceTelemetry(
    {},
    { overload: { shed: () => (this.#shedAtMs = timers.now()) } },
  );
  readonly #logger: Logger;
  readonly #control: Follower;
  readonly #cluster: ThroughRedis;
  readonly #recorder: Recorder;
  readonly #stops: (() => unknown)[] = [];
  #shedAtMs = Number.NEGATIVE_INFINITY;
  #closed: Promise<void> | undefined;

  constructor(limiter: Limiter, parts: Parts, application: string) {
    const { context, link, region } = parts;
    const { prefix, hasHashTag } = link;
    const telemetry = this.#telemetry;
    const redis = new WatchedRedis(link.connect() as RedisCommands);
    const logger = createWarningLogger(context.telemetry!.onWarning!);
    this.#limiter = limiter;
    this.#parts = parts;
    this.#redis = redis;
    this.#logger = logger;
    const control = this.#follow();
    this.#control = control;
    const code = new CodePolicies(context.entries, control.policies);
    context.editor = code;
    countTraffic(parts, telemetry);

    const name = this.#claimName(application, Object.keys(code.published.policies).join());
    const identity = {
      name,
      application,
      startedAt: timers.timestamp(),
      version: manifest.version,
      store: "Redis",
    };
    const report = async () => {
      const status = {
        ...identity,
        readiness: { ...this.#health(), ready: true, draining: false },
      };
      const isOverloaded = timers.now() - this.#shedAtMs < MINUTE_MS;
      return JSON.stringify(
        await writeReport({ control, telemetry, timers }, status, isOverloaded),
      );
    };
    this.#cluster = new ThroughRedis(redis, prefix, { name, report }, timers);
    const facts = { application, hasHashTag, region };
    const publisher = new Publisher({ redis, prefix, code, problems: control.problems, facts });
    this.#recorder = new Recorder({
      node: name,
      settings: publisher.history,
      store: this.#cluster.steps,
      readiness: { check: () => this.#health() },
      telemetry,
      timers,
      logger,
    });
    this.#stops.push(
      link.listen({ onWarning: (warning) => telemetry.onWarning(warning) }),
      timers.every(ROTATE_EVERY_MS, () => telemetry.rotate(), { isAligned: true }),
      timers.every(1_000, publisher.publishIfDue),
      beforeExit(() => void this.close()),
    );
    control.changes.follow(this.#cluster);
    this.ready = this.#catchUp(publisher).finally(keepProcessAlive());
  }

  close(): Promise<void> {
    this.#closed ??= this.#leave();
    return this.#closed;
  }

  async #leave(): Promise<void> {
    const stopped = this.#stops.map((stop) => stop());
    await Promise.all([...stopped, this.#recorder.close(LAST_WRITE_MS), this.#control.stop()]);
    await this.#cluster.close();
  }

  #follow(): Follower {
    const { context, region, gossip, compilePolicy } = this.#parts;
    const options = {
      configuration: { policies: {}, region, peers: gossip },
      isShared: true,
      isApplication: true,
      defaultCoordination: context.entries.coordinationOf("", { limits: [] }),
      entries: context.entries,
      compilePolicy,
      telemetry: this.#telemetry,
      timers,
      sharedClock: this.clock,
      logger: this.#logger,
      applied: (changes: readonly Change[]) => {
        for (const change of changes) if (isAction(change.kind)) void this.#runAction(change);
      },
    };
    return followChanges(options, NO_RULES);
  }

  async #catchUp(publisher: Publisher): Promise<void> {
    const { changes, problems } = this.#control;
    const untilMs = timers.now() + START_MS;
    while (!this.#closed) {
      await changes.catchUpFirst();
      if (changes.hasSynced) return publisher.publishIfDue();
      if (timers.now() > untilMs)
        return problems.set("sync", [
          `blocks, plans and overrides do not apply until Redis is reachable: ${this.#redis.failure}`,
        ]);
      await sleep(POLL_MS, timers);
    }
  }

  /** Resets or unblocks the keys that the dashboard cannot reach: those in memory, and those under a hashTag. */
  async #runAction(change: Change): Promise<void> {
    const { id, at, kind, policy, revision } = change;
    const { prefix, hasHashTag } = this.#parts.link;
    const coordination = this.#control.policies.byName.get(policy)?.coordination;
    if (coordination === undefined) return;
    try {
      if (coordination !== "local") {
        // A new process reads old resets too. Of all processes, only the first carries out a new one.
        if (!(hasHashTag || coordination === "gossip") || this.clock.nowMs() - toMs(at) > MINUTE_MS)
          return;
        const mark = `${prefix}:{admin}:reset:${id}`;
        if (!(await this.#redis.send(mark, ["SET", mark, "1", "NX", "PX", `${60 * MINUTE_MS}`], 0)))
          return;
      }
      await runAction(this.#limiter, change);
    } catch (reason) {
      if (!this.#closed)
        this.#logger.warn({ reason }, `the ${kind} #${revision} failed; run it again`);
    }
  }

  #health(): StoreHealth {
    const { circuits } = this.#telemetry;
    const { failure } = this.#redis;
    const isDown = failure !== undefined || circuits.stateOf("") !== "closed";
    return {
      store: isDown ? "unavailable" : "reachable",
      reason: circuits.reason ?? failure,
      circuits: circuits.list(),
    };
  }

  /** Returns a name that no other limiter of this process has. */
  #claimName(application: string, policies: string): string {
    const joined = sharedByCopies("joined", () => new Map<string, string>());
    const first = `${application}@${hostname()}:${process.pid}${threadId ? `.${threadId}` : ""}`;
    let name = first;
    for (let number = 2; joined.has(name); number += 1) name = `${first}#${number}`;
    if (joined.get(first) === policies) this.#logger.warn({}, JOINED_TWICE);
    joined.set(name, policies);
    this.#stops.push(() => joined.delete(name));
    return name;
  }
}

const JOINED_TWICE =
  "another limiter with the same policies has joined in this process, as happens with bundles and hot reloads; " +
  "pass a name as singleton to createLimiter(), so that there is only one";

/** The connection and the timers of a node keep no process alive, but an application awaits its start. */
const keepProcessAlive = () => timers.after(60 * MINUTE_MS, () => {});

function createWarningLogger(onWarning: (warning: Warning) => void): Logger {
  const warn = ({ reason }: { reason?: unknown }, message: string) =>
    onWarning({
      code: "TIDEGATE_DASHBOARD",
      message: `Dashboard: ${message}${reason ? ` (${reason})` : ""}.`,
    });
  const info = (fields: { topic?: string }) => {
    if (fields.topic === "sync") warn({}, "Redis is reachable, and all changes are applied");
  };
  return { debug() {}, info, warn, error: warn };
}

/** Adds the node's counters to the hooks of the application. */
function countTraffic({ context, events }: Parts, counts: ServiceTelemetry): void {
  const { decided, telemetry: hooks } = context;
  context.decided = (decision, cost, byUnit) => {
    decided?.(decision, cost, byUnit);
    counts.onDecision(decision, cost, byUnit);
  };
  context.telemetry = {
    ...hooks,
    alsoCharged(policy, key, cost) {
      hooks?.alsoCharged?.(policy, key, cost);
      counts.alsoCharged(policy, key, cost);
    },
  };
  events.listener = counts;
}
