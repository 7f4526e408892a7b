// The service: opens the node, and then each door. It starts even if the store does not answer yet, and lets calls in
// flight finish before it stops.

import type { Clock, Store, Timer } from "tidegate";
import { Access } from "./access/access.ts";
import { watchCertificates } from "./access/certificates.ts";
import { createQueue } from "./base/queue.ts";
import { systemTimers, type Timers, within } from "./base/timers.ts";
import type { Configuration } from "./configuration.ts";
import { createReloads, type Reloaded, type Reloads } from "./configuration-reload.ts";
import type { Door, DoorContext, OpenDoor } from "./doors/door.ts";
import { type DoorName, NAMED_DOORS, policyRulesOf } from "./doors/doors.ts";
import { ConnectionBudget } from "./net/connection-budget.ts";
import type { Address } from "./net/listen-error.ts";
import { openNode } from "./node/service-node.ts";
import { createFaultLog } from "./telemetry/fault-log.ts";
import { createLogger, type Logger } from "./telemetry/logger.ts";
import { MetricRegistry } from "./telemetry/metric-registry.ts";

/** A running service. */
export interface Service {
  /** By the name of the door: "resp" only if the Redis protocol is on, and "peers" only with gossip. */
  readonly addresses: Readonly<
    Record<"http" | "grpc" | "admin", Address> & Partial<Record<DoorName | "peers", Address>>
  >;
  /**
   * Resolves to whether the service should receive requests. Waits for the first ping of the store, and with gossip for
   * the counts of the peers. False while it waits for its first limits by xDS, and once it drains.
   */
  ready(): Promise<boolean>;
  /** Pings the store; resolves to whether it answers in time. */
  storeAnswers(): Promise<boolean>;
  /**
   * Applies the policies, gates and access of another configuration; counts are kept. Other settings need a restart.
   * Problems change nothing: they are logged, and shown on the dashboard.
   */
  reload(loaded: Reloaded): Promise<void>;
  /**
   * Stops the service: readiness becomes false. After `drain.delay`, the ports accept no new connections, and calls in
   * flight have `drain.timeout` to finish. Then everything is closed. Repeated calls return the same promise.
   */
  drain(): Promise<void>;
}

/** Replacements for parts of the service, for tests and for programs that embed it. */
export interface ServicePorts {
  readonly logger?: Logger;
  readonly timers?: Timers;
  /** Replaces the store of the configuration. */
  readonly store?: Store;
  /** The clock of the limiter. */
  readonly clock?: Clock;
  /** The timer of the limiter. */
  readonly timer?: Timer;
}

/**
 * Starts a service.
 * @throws TidegateError INVALID_OPTION if the configuration is wrong or a port is not available.
 */
export function startService(
  configuration: Configuration,
  ports: ServicePorts = {},
): Promise<Service> {
  return startWithDoors(configuration, NAMED_DOORS, ports);
}

/** Doors by name, in the order in which they open. */
export type DoorList = readonly (readonly [string, Pick<Door<never, Configuration>, "open">])[];

export async function startWithDoors(
  configuration: Configuration,
  doorList: DoorList = NAMED_DOORS,
  ports: ServicePorts = {},
): Promise<Service> {
  const { logger = createLogger(configuration.log.level), timers = systemTimers } = ports;
  const budget = new ConnectionBudget(timers);
  const around = { logger, timers, budget, metrics: new MetricRegistry() };
  const nodeAround = { ...ports, ...around };
  const doors = new Map<string, OpenDoor<Configuration>>();
  /** Closed in reverse order. */
  const closers: (() => unknown)[] = [() => budget.stop()];
  const drainDoors = (graceMs: number) =>
    Promise.allSettled(Array.from(doors.values(), (door) => door.drain?.(graceMs)));
  async function close(): Promise<void> {
    await drainDoors(0);
    for (const closer of closers.toReversed()) await closer();
  }
  async function open() {
    const tracing = await openTracing(configuration, timers, logger);
    closers.push(() => tracing?.close());
    const node = await openNode(configuration, policyRulesOf(configuration), nodeAround);
    closers.push(node.close);
    const { limiter, readiness, gossip } = node;
    const { secure, stop } = watchCertificates(configuration, gossip?.transport, around);
    closers.push(stop);
    const context: DoorContext = {
      ...around,
      node,
      limiter,
      readiness,
      secure,
      tracing,
      access: new Access(configuration, limiter, around),
      unexpected: createFaultLog(logger, timers),
      httpRoutes: {},
      grpcServices: [],
    };
    await openDoors(doorList, context, configuration, doors);
    return context;
  }
  const { node, access } = await open().catch(async (error: unknown) => {
    await close();
    throw error;
  });
  const addresses = addressesOf([...doors, ["peers", node.gossip]]);
  logger.info({ addresses, policies: Object.keys(configuration.policies) }, "started");
  async function drain(): Promise<void> {
    const { delay: delayMs, timeout: timeoutMs } = configuration.drain;
    logger.info({ delayMs, timeoutMs }, "draining");
    node.readiness.startDraining();
    if (delayMs) await new Promise<void>((resolve) => timers.after(delayMs, resolve));
    const clean = await within(timeoutMs, timers, drainDoors(timeoutMs));
    if (!clean) logger.warn({ timeoutMs }, "calls in flight were cut off");
    await close();
    logger.info({ clean }, "stopped");
  }
  const reload = startDoors(createReloads(configuration, doors, node, around), access, doors);
  let drained: Promise<void> | undefined;
  return {
    addresses,
    ready: node.ready,
    storeAnswers: () => node.storeWatch.check(),
    reload: async (loaded) => (drained ? undefined : reload(loaded)),
    drain: () => (drained ??= drain()),
  };
}

/** Opens the doors into `doors`, and joins the other nodes. */
async function openDoors(
  doorList: DoorList,
  context: DoorContext,
  configuration: Configuration,
  doors: Map<string, OpenDoor<Configuration>>,
): Promise<void> {
  const { node } = context;
  const { reusePort } = configuration;
  const open = async (list: DoorList) => {
    for (const [name, door] of list) {
      const opened = await door.open(context, configuration);
      if (opened !== undefined) doors.set(name, opened);
    }
  };
  // A shared port gets requests at once, ready or not. So it opens when the node has the blocks and overrides.
  const shared = doorList.filter(([name]) => reusePort && name !== "admin");
  const release = node.readiness.hold();
  await open(doorList.filter((door) => !shared.includes(door)));
  await node.join(doors.get(reusePort ? "admin" : "http")!.address!.port);
  if (reusePort) await node.ready();
  await open(shared);
  release();
}

/** Applies files and amendments one after another: first the policies, and then the callers and doors that use them. */
function startDoors(
  reloads: Reloads,
  access: Access,
  doors: ReadonlyMap<string, OpenDoor<Configuration>>,
): Service["reload"] {
  const queue = createQueue();
  const apply = (applyPolicies: () => Promise<Configuration | undefined>) =>
    queue(async () => {
      const next = await applyPolicies();
      if (next === undefined) return;
      access.update(next);
      for (const door of doors.values()) door.reload?.(next);
    });
  for (const door of doors.values())
    door.start?.((amendment) => apply(() => reloads.amend(amendment)));
  return (loaded) => apply(() => reloads.reload(loaded));
}

/** Loads OpenTelemetry only if it is used. */
async function openTracing({ tracing }: Configuration, timers: Timers, logger: Logger) {
  const url = tracing?.url;
  if (url === undefined) return undefined;
  return (await import("./telemetry/tracing.ts")).openTracing(url, timers, logger);
}

function addressesOf(listeners: [string, { readonly address?: Address } | undefined][]) {
  const named = listeners.flatMap(([name, one]) => (one?.address ? [[name, one.address]] : []));
  return Object.fromEntries(named) as Service["addresses"];
}
