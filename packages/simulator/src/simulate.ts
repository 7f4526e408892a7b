// Runs a scenario. Each configuration gets real limiters over a simulated store and network, in virtual time. An ideal
// limiter that sees every request runs beside them, for comparison.

import type { Random } from "tidegate/internal";
import { formatNumber, invalid } from "tidegate/internal/options";
import { Checkers } from "./checks/checkers.ts";
import { EnvoyRun } from "./envoys/envoy-run.ts";
import { parseInstant } from "./logs/parse-instant.ts";
import { Meter } from "./measure/meter.ts";
import type { RunSetup } from "./measure/run-setup.ts";
import type { ConfigurationReport, Report } from "./reports/report.ts";
import type { CheckedConfiguration } from "./scenario/configurations.ts";
import { listFailovers } from "./scenario/faults.ts";
import { type CheckedScenario, type Scenario, validateScenario } from "./scenario/scenario.ts";
import { withChurn } from "./world/churn.ts";
import { planFaults } from "./world/fault-plan.ts";
import { IdleTime } from "./world/idle-time.ts";
import { createSeededRandom } from "./world/seeded-random.ts";
import { SimulatedBackend } from "./world/simulated-backend.ts";
import { SimulatedFile } from "./world/simulated-file.ts";
import { SimulatedNetwork } from "./world/simulated-network.ts";
import { SimulatedNode } from "./world/simulated-node.ts";
import { SimulatedStore } from "./world/simulated-store.ts";
import { addTo, sum } from "./world/sums.ts";
import { createRequests, type SimulatedRequest } from "./world/traffic.ts";
import { VirtualTime } from "./world/virtual-time.ts";

/** Start of traffic without a date: 2026-01-01 in UTC, so that windows begin as they do in reality. */
const START_US = 1_767_225_600_000_000;

/** Time after the end of the traffic for requests in flight. */
const REST_US = 5_000_000;

/** Options of `simulate`. */
export interface SimulateOptions {
  /** Called many times a second with the name of the running configuration, and its progress from 0 to 1. */
  readonly onProgress?: ((configuration: string, share: number) => void) | undefined;
}

/**
 * Simulates a scenario. The same scenario and seed always give the same report.
 * @throws TidegateError INVALID_OPTION for the first invalid option. `validateScenario` returns all of them.
 * @example
 * const limits = [tokenBucket({ capacity: 20, refill: "20/s" })];
 * const report = await simulate({
 *   name: "credit",
 *   duration: "10s",
 *   nodes: { count: 5 },
 *   traffic: [{ rate: 2_000, keys: { count: 50 } }],
 *   configurations: { central: { limits }, hybrid: { limits, coordination: "hybrid" } },
 * });
 * @experimental
 */
export async function simulate(scenario: Scenario, options: SimulateOptions = {}): Promise<Report> {
  return runScenario(requireScenario(scenario), options, (setup) =>
    runNodes(setup, { hasChecks: true }),
  );
}

export function runNodes(setup: RunSetup, { hasChecks }: { readonly hasChecks: boolean }) {
  return (
    setup.configuration.envoys ? new EnvoyRun(setup) : new Run(setup, hasChecks)
  ).report();
}

/** @throws TidegateError INVALID_OPTION for the first invalid option. */
export function requireScenario(scenario: Scenario): CheckedScenario {
  const result = validateScenario(scenario);
  if ("problems" in result) {
    const { field, message, ...problem } = result.problems[0]!;
    throw invalid(problem);
  }
  return withChurn(result.checked);
}

export async function runScenario(
  checked: CheckedScenario,
  { onProgress }: SimulateOptions,
  run: (setup: RunSetup) => Promise<ConfigurationReport>,
): Promise<Report> {
  const { start, isReplay } = checked;
  const startUs = start ? Math.round(1_000 * parseInstant(start)!) : START_US;
  const configurations: ConfigurationReport[] = [];
  for (const configuration of checked.configurations) {
    const progress = (share: number) => onProgress?.(configuration.name, share);
    const setup = { scenario: checked, configuration, startUs, progress };
    configurations.push(await run(setup));
  }
  return {
    scenario: checked.name,
    seed: checked.seed,
    durationMs: checked.durationUs / 1_000,
    isReplay,
    ...(start && { start }),
    notes: checked.traffic.flatMap(({ name, replay }) => {
      if (!replay?.dropped) return [];
      const replayed = `${formatNumber(replay.keys.length)} of ${formatNumber(replay.keys.length + replay.dropped)}`;
      return `Only ${replayed} requests of "${name}" were replayed. To replay all, leave out duration and until.`;
    }),
    nodes: checked.nodes,
    faults: checked.faults.map(({ fault, atUs, untilUs, nodes, ...details }) => ({
      fault,
      fromMs: atUs / 1_000,
      untilMs: Math.min(untilUs, checked.durationUs) / 1_000,
      nodes: nodes.map((node) => node + 1),
      ...details,
    })),
    configurations,
  };
}

/** Time that nodes with gossip run before the traffic starts, to discover each other. */
function joiningUs({ gossip }: CheckedConfiguration): number {
  if (gossip === undefined) return 0;
  return 1_000 * Math.max(2_000, 5 * gossip.intervalMs, 3 * gossip.regionIntervalMs);
}

const MESSAGE_COUNTS = ["sent", "sentBytes", "arrived", "arrivedBytes"] as const;

/** The run of one configuration. */
class Run {
  readonly #scenario: CheckedScenario;
  readonly #configuration: CheckedConfiguration;
  readonly #time: VirtualTime;
  readonly #network: SimulatedNetwork;
  /** One store per region if the limits are split by region, else a single store under "". */
  readonly #stores = new Map<string, SimulatedStore>();
  readonly #nodes: readonly SimulatedNode[];
  readonly #backend: SimulatedBackend | undefined;
  readonly #meter: Meter;
  readonly #checkers: Checkers | undefined;
  readonly #idle: IdleTime;
  readonly #startUs: number;

  constructor(setup: RunSetup, hasChecks: boolean) {
    this.#startUs = setup.startUs;
    const { scenario, configuration } = setup;
    const { seed, network, regions } = scenario;
    this.#time = new VirtualTime(this.#startUs - joiningUs(configuration));
    this.#scenario = scenario;
    this.#configuration = configuration;
    this.#meter = new Meter(setup, this.#time);
    this.#network = new SimulatedNetwork({ ...network, time: this.#time, seed, regions });
    this.#checkers = hasChecks ? new Checkers(setup, this.#time, this.#meter) : undefined;
    this.#backend = scenario.backend && new SimulatedBackend(scenario.backend, this.#time, seed);
    const skew = createSeededRandom(seed, 4);
    this.#nodes = regions.map((_, index) => this.#createNode(index, skew));
    const stores = [...this.#stores.values()];
    const victims = { time: this.#time, network: this.#network, stores, nodes: this.#nodes };
    planFaults(scenario.faults, victims, this.#startUs);
    this.#checkers?.watch(this.#nodes);
    const readTotals = () => [
      sum(stores.map(({ calls }) => calls)),
      ...MESSAGE_COUNTS.map((name) => this.#network.messages[name]),
    ];
    this.#idle = new IdleTime(setup, { ...victims, readTotals });
  }

  #createNode(index: number, skew: Random): SimulatedNode {
    const { seed, nodes, clockSkewMs, regions } = this.#scenario;
    const region = regions[index]!;
    const isRegional = this.#configuration.options.regions !== undefined;
    const storeName = isRegional ? region : "";
    const store = this.#stores.get(storeName) ?? this.#createStore(isRegional);
    this.#stores.set(storeName, store);
    return new SimulatedNode({
      index,
      nodes,
      region,
      sharing: isRegional ? regions.filter((other) => other === region).length : nodes,
      configuration: this.#configuration,
      store,
      backend: this.#backend,
      file: this.#scenario.churnUs > 0 ? new SimulatedFile() : undefined,
      random: createSeededRandom(seed, 1_000 + index),
      skewUs: Math.round((2 * skew.next() - 1) * clockSkewMs * 1_000),
      witness: {
        answered: (answer) => {
          this.#meter.answered(answer.request, answer.decision);
          this.#checkers?.answered(answer);
        },
        lost: (request) => {
          this.#meter.lost(request);
          this.#checkers?.lost(request);
        },
      },
    });
  }

  #createStore(isNear: boolean): SimulatedStore {
    const { seed, faults } = this.#scenario;
    const failovers = listFailovers(faults, this.#startUs);
    return new SimulatedStore({
      time: this.#time,
      network: this.#network,
      seed,
      isNear,
      failovers,
    });
  }

  async report(): Promise<ConfigurationReport> {
    const { durationUs, churnUs } = this.#scenario;
    const { messages } = this.#network;
    await this.#time.runUntil(this.#startUs);
    // Only the messages during the traffic count.
    Object.assign(messages, { sent: 0, sentBytes: 0, arrived: 0, arrivedBytes: 0 });
    await this.#sendTraffic();
    const messagesInTraffic = { ...messages };
    const [skippedCalls, ...skippedMessages] = this.#idle.skipped.map(Math.round);
    for (const [index, name] of MESSAGE_COUNTS.entries())
      messagesInTraffic[name] += skippedMessages[index]!;
    await this.#time.runUntil(this.#startUs + durationUs + REST_US);
    const unansweredRequests = sum(this.#nodes.map(({ pending }) => pending));
    const stores = [...this.#stores.values()];
    const storeCalls = skippedCalls! + sum(stores.map(({ calls }) => calls));
    const keyUpdates = sum(stores.map((store) => store.keyUpdates));
    // After churn, the last counts must reach all nodes.
    const restUs = REST_US + (churnUs > 0 ? joiningUs(this.#configuration) : 0);
    await this.#time.runUntil(
      this.#startUs + durationUs + Math.max(this.#checkers?.idleUs ?? 0, restUs),
    );
    const measured = this.#meter.measured();
    const lostUnits = new Map<string, number>();
    for (const [key, units] of stores.flatMap((store) => [...store.lostUnits]))
      addTo(lostUnits, key, units);
    const movedShares = Math.max(...stores.map((store) => store.movedShares));
    const totals = { ...measured, lostUnits, movedShares };
    return {
      ...measured,
      unansweredRequests,
      storeCalls,
      keyUpdates,
      messages: messagesInTraffic,
      verdicts: this.#checkers?.verdicts(this.#nodes, totals) ?? [],
    };
  }

  async #sendTraffic(): Promise<void> {
    const { nodes, seed, durationUs, backend } = this.#scenario;
    const time = this.#time;
    let isUnsettled = true;
    for (const request of createRequests(this.#configuration.traffic, nodes, seed)) {
      const nowUs = this.#startUs + request.atUs;
      // Most decisions in memory need no tick of the real event loop. Those ticks would take most of the run time.
      if (this.#idle.isLong(nowUs)) await this.#idle.pass(nowUs);
      else if (isUnsettled || time.nextUs <= nowUs) await time.runUntil(nowUs);
      else time.nowUs = nowUs;
      isUnsettled = this.#send(request) || backend !== undefined;
    }
    await this.#idle.pass(this.#startUs + durationUs);
  }

  /**
   * Sends a request to its node, or to the next one if that is down or not ready. Returns true if a promise may still
   * have to settle before time goes on.
   */
  #send(request: SimulatedRequest): boolean {
    this.#meter.arrived(request);
    // If no node is ready, one that is up answers anyway.
    const isAnyReady = this.#nodes.some(({ isDown, isReady }) => !isDown && isReady);
    for (let index = 0; index < this.#nodes.length; index += 1) {
      const node = this.#nodes[(request.node + index) % this.#nodes.length]!;
      if (node.isDown || (isAnyReady && !node.isReady)) continue;
      node.isUnsettled = false;
      node.ask(request);
      return node.isUnsettled;
    }
    this.#meter.lost(request);
    return false;
  }
}
