// The entry point "tidegate-simulator".

export { type LoadedScenario, readScenario } from "./files/read-scenario.ts";
export { type LoadLog, loadLog } from "./files/replayed-logs.ts";
export { listScenarios, loadShippedScenario } from "./files/shipped-scenarios.ts";
export type { LogFields } from "./logs/choose-fields.ts";
export type { Log } from "./logs/log-reader.ts";
export { remarksOn } from "./logs/log-warnings.ts";
export { streamLog } from "./logs/read-log.ts";
export type {
  CheckResult,
  ConfigurationReport,
  DeniedKey,
  FaultReport,
  LatencyReport,
  MessageReport,
  Report,
  StreamReport,
  Timeline,
  WorstSecond,
} from "./reports/report.ts";
export { writePage } from "./reports/report-page.ts";
export { formatReport } from "./reports/report-text.ts";
export type { BackendOptions } from "./scenario/backend.ts";
export type { ConfigurationOptions } from "./scenario/configurations.ts";
export type { EnvoysOptions } from "./scenario/envoys.ts";
export type { FaultOptions } from "./scenario/fault-options.ts";
export type { FaultDetails } from "./scenario/faults.ts";
export type { LinkOptions, NetworkOptions } from "./scenario/network.ts";
export type { ScenarioNodesOptions } from "./scenario/nodes.ts";
export type { ReplayedRequest } from "./scenario/replay.ts";
export {
  type CheckedScenario,
  type Scenario,
  type ScenarioProblem,
  validateScenario,
} from "./scenario/scenario.ts";
export type { KeysOptions, TrafficOptions } from "./scenario/stream-options.ts";
export { type SimulateOptions, simulate } from "./simulate.ts";
export { simulateLog } from "./simulate-log.ts";
export {
  type MessageCounts,
  type NetworkPartition,
  SimulatedNetwork,
  type SimulatedNetworkOptions,
} from "./world/simulated-network.ts";
export { SimulatedTransport, type SimulatedTransportOptions } from "./world/simulated-transport.ts";
export { createLoop, VirtualTime } from "./world/virtual-time.ts";
