// The service: one limiter behind an HTTP, a gRPC and an admin port. It starts even if the store does not answer yet,
// and lets calls in flight finish before it stops.

import { createLimiter, type Limiter, type Store, type Warning } from "tidegate";
import { messageOf, redactRedisUrl } from "tidegate/validation";
import { createAccess } from "./access/access.ts";
import { type Certificates, watchCertificates } from "./access/certificates.ts";
import { systemTimers, type Timers, within } from "./base/timers.ts";
import type { Configuration } from "./configuration.ts";
import { type AdminServer, startAdminServer } from "./doors/admin/admin-server.ts";
import { type GrpcServer, startGrpcServer } from "./doors/grpc/grpc-server.ts";
import { openGrpcDoors } from "./doors/grpc-doors.ts";
import { type HttpServer, startHttpServer } from "./doors/http/http-server.ts";
import type { HttpOptions } from "./doors/http/routes.ts";
import { ConnectionBudget } from "./net/connection-budget.ts";
import type { TcpServer } from "./net/tcp-server.ts";
import { type AdminNode, createAdminNode } from "./node/admin-node.ts";
import { openControl, type Reloaded } from "./node/control/control.ts";
import { ROTATE_EVERY_MS } from "./node/insight/distinct-keys.ts";
import type { ServiceGossip } from "./node/peers/service-gossip.ts";
import { createReadiness, type Readiness } from "./node/readiness.ts";
import { factsOf, ServiceTelemetry } from "./node/service-telemetry.ts";
import { type CircuitLog, createCircuitLog } from "./node/store/circuit-log.ts";
import { createMemoryLog } from "./node/store/memory-log.ts";
import { StoreCircuits } from "./node/store/store-circuits.ts";
import { type StoreState, type StoreWatch, watchStore } from "./node/store/store-watch.ts";
import { createFaultLog } from "./telemetry/fault-log.ts";
import { createLogger, type Logger } from "./telemetry/logger.ts";
import { createOverloadLog } from "./telemetry/overload-log.ts";
import type { Tracing } from "./telemetry/tracing.ts";

/** Loaded on demand, so that a service without gossip starts sooner. */
const loadGossip = () => import("./node/peers/service-gossip.ts");

/** The address that a port listens on. */
export interface Address {
  readonly host: string;
  readonly port: number;
}

/** A running service. */
export interface Service {
  readonly addresses: {
    readonly http: Address;
    readonly grpc: Address;
    readonly admin: Address;
    /** Set only if the Redis protocol is on. */
    readonly resp?: Address;
    /** Set only if a policy has coordination "gossip". */
    readonly peers?: Address;
  };
  /**
   * Resolves to whether the service should receive requests. Waits for the first ping of the store, and with gossip for
   * the counts of the peers. False once the service drains.
   */
  ready(): Promise<boolean>;
  /** Pings the store; resolves to whether it answers in time. */
  storeAnswers(): Promise<boolean>;
  /**
   * Applies the policies, gates and access of another configuration; counts are kept. Other settings need a restart.
   * Problems change nothing: they are logged, and shown on the dashboard.
   */
  reload(loaded: Reloaded): void;
  /**
   * Stops the service: readiness becomes false, the ports accept no new connections, and calls in flight have
   * `drainTimeoutMs` to finish. Then everything is closed. Repeated calls return the same promise.
   */
  drain(): Promise<void>;
}

/** Replacements for parts of the service, for tests and for programs that embed it. */
export interface ServicePorts {
  readonly logger?: Logger;
  readonly timers?: Timers;
  /** Replaces the store of the configuration. */
  readonly store?: Store;
}

/** Time for the limiter to close after the drain. */
const CLOSE_TIMEOUT_MS = 1_000;

/**
 * Starts a service.
 * @throws TidegateError INVALID_OPTION if the configuration is wrong or a port is not available.
 */
export async function startService(
  configuration: Configuration,
  ports: ServicePorts = {},
): Promise<Service> {
  const logger = ports.logger ?? createLogger(configuration.logLevel);
  const timers = ports.timers ?? systemTimers;
  const budget = new ConnectionBudget(timers);
  const parts = await openParts(configuration, budget, { ...ports, logger, timers }).catch(
    (error: unknown) => {
      budget.stop();
      throw error;
    },
  );
  const { limiter, telemetry, watch, readiness, joined, showHealth } = parts;
  const access = createAccess(configuration, limiter, logger, budget);
  const unexpected = createFaultLog(logger, timers);
  let current = configuration;
  let addresses: Service["addresses"];
  try {
    const control = await openControl({ ...parts, configuration, timers, logger });
    const node = createAdminNode({ ...parts, configuration, timers, control });
    parts.node = node;
    const policySet = () => control.policies.inForce;
    const shared = { host: configuration.host, limiter, telemetry, timers, readiness, unexpected };
    addresses = await openDoors(
      parts,
      { ...shared, access, node, denialId: node.denialId, gates: () => current.gates, policySet },
      configuration,
      logger,
    );
    await node.join(addresses.http.port);
  } catch (error) {
    await closeAll(parts, timers);
    throw error;
  }
  const { control } = parts.node;
  // A node gets no requests before it has the blocks and overrides of the others.
  const opened = joined.then(async () => {
    await control.changes.catchUp();
    readiness.opened();
    showHealth();
  });
  logger.info({ addresses, policies: Object.keys(configuration.policies) }, "started");
  let drained: Promise<void> | undefined;
  return {
    addresses,
    async ready() {
      if (watch.state === "unknown") await watch.check();
      await opened;
      return readiness.check().ready;
    },
    storeAnswers: () => watch.check(),
    reload(loaded) {
      if (!control.reload(loaded) || !("configuration" in loaded)) return;
      current = loaded.configuration;
      access.update(current);
      parts.grpc?.update(current);
    },
    drain() {
      drained ??= drain(parts, configuration.drainTimeoutMs, timers, logger);
      return drained;
    },
  };
}

/** Opens the limiter, with its store, its peers and everything that watches them. */
async function openParts(
  configuration: Configuration,
  budget: ConnectionBudget,
  { logger, timers, ...ports }: ServicePorts & Required<Pick<ServicePorts, "logger" | "timers">>,
): Promise<Parts> {
  const { store, name } =
    ports.store === undefined
      ? await openStore(configuration)
      : { store: ports.store, name: "the store" };
  const { gossip: wanted } = configuration;
  const gossip = wanted && (await (await loadGossip()).openGossip(wanted, budget, timers, logger));
  const circuitLog = createCircuitLog(logger, timers, name);
  const circuits = new StoreCircuits(timers, (change) => {
    circuitLog.changed(change);
    // Ping now, so that the reported state of the store is up to date.
    if (change.state === "closed") watch.check();
  });
  // A single server has one circuit, shown as closed from the start. The nodes of a Cluster are unknown before the
  // first call.
  if (store?.open !== undefined && store.nodeOf === undefined) circuits.expect("");
  const isShared = store?.open !== undefined;
  const standard = configuration.coordination ?? (isShared ? "central" : "local");
  const facts = Object.entries(configuration.policies).map(([policy, options]) => {
    return [policy, factsOf(options, options.coordination ?? standard)] as const;
  });
  const warned = ({ code, message }: Warning) => logger.warn({ code }, message);
  const telemetry = new ServiceTelemetry(Object.fromEntries(facts), circuits, gossip, warned);
  budget.refused = telemetry.refused;
  const limiter = await openLimiter(configuration, store, telemetry, gossip);
  const joined = gossip?.whenJoined(() => limiter.ping()) ?? Promise.resolve();
  const showHealth = () => parts.grpc?.setServing(readiness.check().ready);
  const watch = watchStore({
    ping: () => pingStore(limiter, store, gossip),
    timers,
    changed(state, cause) {
      logStoreState(logger, state, cause);
      showHealth();
    },
  });
  const readiness = createReadiness(watch, circuits, gossip);
  joined.then(() => {
    if (gossip?.hasJoined === true) logJoined(logger, gossip);
  });
  const stopRotating = startRotating(logger, telemetry, timers);
  const parts: Parts = {
    ...{ limiter, telemetry, watch, readiness, circuitLog, gossip, budget },
    ...{ storeName: name, isShared, joined, showHealth, stopRotating },
  };
  return parts;
}

async function openDoors(
  parts: Parts,
  shared: HttpOptions & { readonly host: string; readonly node: AdminNode },
  configuration: Configuration,
  logger: Logger,
): Promise<Service["addresses"]> {
  const { host, timers } = shared;
  const transport = parts.gossip?.transport;
  parts.certificates = watchCertificates(configuration, { transport, timers, logger });
  const { secure, byPort: certificates } = parts.certificates;
  const { tracingUrl: url } = configuration;
  if (url !== undefined)
    parts.tracing = (await import("./telemetry/tracing.ts")).openTracing(url, timers, logger);
  const doors = { ...shared, secure, budget: parts.budget, tracing: parts.tracing };
  const others = await openGrpcDoors({
    ...doors,
    configuration,
    logger,
    policies: shared.node.control.policies,
  });
  parts.grpc = await startGrpcServer({ ...doors, doors: others, port: configuration.grpcPort });
  const { httpPort, socket } = configuration;
  parts.http = await startHttpServer({ ...doors, port: httpPort, socket });
  parts.admin = await startAdminServer({ ...doors, certificates, port: configuration.adminPort });
  const { respPort, throttlePolicy } = configuration;
  if (respPort !== undefined) {
    const { startRespServer } = await import("./doors/resp/resp-server.ts");
    parts.resp = await startRespServer({ ...doors, port: respPort, throttlePolicy });
  }
  return {
    http: { host, port: parts.http.port },
    grpc: { host, port: parts.grpc.port },
    admin: { host, port: parts.admin.port },
    ...(parts.resp && { resp: { host, port: parts.resp.port } }),
    ...peersAddress(configuration, parts.gossip),
  };
}

function peersAddress({ gossip: wanted }: Configuration, gossip: ServiceGossip | undefined) {
  if (wanted === undefined || gossip === undefined) return {};
  return { peers: { host: wanted.peers.host, port: gossip.transport.port } };
}

/** Pings the store. Until the node has joined its peers, this bypasses the limiter: its ping also waits for them. */
async function pingStore(
  limiter: Limiter,
  store: Store | undefined,
  gossip: ServiceGossip | undefined,
): Promise<void> {
  if (gossip === undefined || gossip.hasJoined) await limiter.ping();
  else await store?.ping();
}

function logJoined(logger: Logger, gossip: ServiceGossip): void {
  const { address, region, reachable, nodes } = gossip.readiness();
  const fields = { address, ...(region === "" ? {} : { region }), reachable, nodes };
  if (reachable > 1 || nodes === 1)
    logger.info(fields, "joined: received the counts of the other nodes");
  else logger.warn(fields, "found no peers: counting alone until one connects");
}

/**
 * The open parts of a service. The servers start one after the other, so some are missing if a port is not available.
 */
interface Parts {
  readonly limiter: Limiter;
  readonly budget: ConnectionBudget;
  readonly watch: StoreWatch;
  readonly readiness: Readiness;
  readonly circuitLog: CircuitLog;
  readonly gossip: ServiceGossip | undefined;
  readonly stopRotating: () => void;
  readonly telemetry: ServiceTelemetry;
  /** Without its password. */
  readonly storeName: string;
  readonly isShared: boolean;
  /** Resolves when gossip, if it is used, has the counts of the peers. */
  readonly joined: Promise<void>;
  /** Updates gRPC health. */
  readonly showHealth: () => void;
  node?: AdminNode;
  certificates?: Certificates;
  tracing?: Tracing;
  grpc?: GrpcServer;
  http?: HttpServer;
  resp?: TcpServer;
  admin?: AdminServer;
}

/** Starts the work of every ten seconds: the intervals of traffic, and warnings about overload and full memory. */
function startRotating(logger: Logger, telemetry: ServiceTelemetry, timers: Timers): () => void {
  const logOverload = createOverloadLog(logger, telemetry.refused);
  const logMemory = createMemoryLog(logger, telemetry);
  return timers.every(ROTATE_EVERY_MS, () => {
    telemetry.rotate();
    logOverload();
    logMemory();
  });
}

async function openLimiter(
  configuration: Configuration,
  store: Store | undefined,
  telemetry: ServiceTelemetry,
  gossip: ServiceGossip | undefined,
): Promise<Limiter> {
  const { policies, coordination, defaultPolicy, expectedNodes, region } = configuration;
  const { maxMemoryBytes: maxBytes } = configuration;
  const options = {
    policies,
    telemetry,
    ...(store === undefined ? {} : { store }),
    ...(coordination === undefined ? {} : { coordination }),
    ...(defaultPolicy === undefined ? {} : { defaultPolicy }),
    ...(expectedNodes === undefined ? {} : { expectedNodes }),
    ...(region === undefined ? {} : { region }),
    ...(maxBytes === undefined ? {} : { maxBytes }),
    ...(gossip === undefined ? {} : { gossip: gossip.gossip }),
  };
  try {
    return createLimiter(options);
  } catch (error) {
    await gossip?.transport.close();
    throw error;
  }
}

/**
 * Opens the store, and names it without its password. Returns no store for "memory": the limiter creates that itself.
 */
async function openStore({
  store: url,
  redisPrefix: prefix,
  redisReplicas: replicas,
  redisTls: tls,
}: Configuration): Promise<{ store: Store | undefined; name: string }> {
  if (url === "memory") return { store: undefined, name: url };
  const { redisStore } = await import("tidegate/redis");
  const options = {
    ...(prefix === undefined ? {} : { prefix }),
    ...(replicas === undefined ? {} : { replicas }),
    ...(tls === undefined ? {} : { tls }),
  };
  return { store: redisStore({ url, ...options }), name: redactRedisUrl(url) };
}

async function drain(
  parts: Parts,
  timeoutMs: number,
  timers: Timers,
  logger: Logger,
): Promise<void> {
  logger.info({ timeoutMs }, "draining");
  parts.readiness.startDraining();
  parts.grpc?.setServing(false);
  const finished = await within(
    timeoutMs,
    timers,
    Promise.all([parts.grpc, parts.http, parts.resp].map((door) => door?.drain(timeoutMs))).catch(
      () => undefined,
    ),
  );
  if (!finished) logger.warn({ timeoutMs }, "calls in flight were cut off");
  await closeAll(parts, timers);
  logger.info({ clean: finished }, "stopped");
}

async function closeAll(parts: Parts, timers: Timers): Promise<void> {
  parts.watch.stop();
  parts.budget.stop();
  parts.certificates?.stop();
  parts.circuitLog.stop();
  parts.gossip?.stop();
  parts.stopRotating();
  await Promise.all([
    parts.http?.close(),
    parts.grpc?.drain(0),
    parts.resp?.drain(0),
    parts.node?.close(),
  ]);
  // A store that hangs must not keep the process alive.
  await within(
    CLOSE_TIMEOUT_MS,
    timers,
    parts.limiter.close().catch(() => undefined),
  );
  await Promise.all([parts.admin?.close(), parts.tracing?.close()]);
}

function logStoreState(logger: Logger, state: StoreState, cause: unknown): void {
  if (state === "reachable") logger.info({ store: state }, "the store answers");
  else {
    logger.warn({ store: state, reason: messageOf(cause) }, "the store does not answer");
  }
}
