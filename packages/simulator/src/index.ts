// The entry point "tidegate-simulator".

export type { OptionProblem as ScenarioProblem } from "tidegate/validation";
export { type LogFields, readLog } from "./logs/read-log.ts";
export type {
  CheckResult,
  ConfigurationReport,
  FaultReport,
  LatencyReport,
  MessageReport,
  Report,
  StreamReport,
  Timeline,
  WorstSecond,
} from "./reports/report.ts";
export { writeCsv } from "./reports/report-csv.ts";
export { writePage } from "./reports/report-page.ts";
export { type PaintText, sayReport } from "./reports/report-text.ts";
export type {
  ConfigurationOptions,
  EnvoysOptions,
  FaultOptions,
  FaultTime,
  KeysOptions,
  LinkOptions,
  NetworkOptions,
  ReplayedRequest,
  Scenario,
  ScenarioNodesOptions,
  TrafficOptions,
} from "./scenario/scenario.ts";
export { listScenarios, loadShippedScenario } from "./scenario/shipped-scenarios.ts";
export { type CheckedScenario, validateScenario } from "./scenario/validate-scenario.ts";
export { type Progress, type SimulateOptions, simulate } from "./simulate.ts";
export {
  type MessageCounts,
  type NetworkPartition,
  SimulatedNetwork,
  type SimulatedNetworkOptions,
} from "./world/simulated-network.ts";
export { SimulatedTransport, type SimulatedTransportOptions } from "./world/simulated-transport.ts";
export { createLoop, VirtualTime } from "./world/virtual-time.ts";
