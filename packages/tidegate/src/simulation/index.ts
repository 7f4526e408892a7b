// The entry point "tidegate/simulation".

export type { OptionProblem as ScenarioProblem } from "../options/option-reader.ts";
export type {
  ConfigurationReport,
  FaultReport,
  LatencyReport,
  MessageReport,
  Report,
  Timeline,
  TrafficReport,
  Verdict,
  WorstSecond,
} from "./report.ts";
export type {
  ConfigurationOptions,
  EnvoysOptions,
  FaultOptions,
  FaultTime,
  KeysOptions,
  LinkOptions,
  NetworkOptions,
  NodesOptions,
  ReplayedRequest,
  Scenario,
  TrafficOptions,
} from "./scenario.ts";
export { type Progress, type SimulateOptions, simulate } from "./simulate.ts";
export {
  type MessageCounts,
  type Partition,
  SimulatedNetwork,
  type SimulatedNetworkOptions,
} from "./simulated-network.ts";
export { SimulatedTransport, type SimulatedTransportOptions } from "./simulated-transport.ts";
export { type CheckedScenario, validateScenario } from "./validate-scenario.ts";
export { createLoop, VirtualTime } from "./virtual-time.ts";
