// The setup of all checks: one configuration in a scenario.

import type { CheckedConfiguration } from "../scenario/configurations.ts";
import type { CheckedScenario } from "../scenario/scenario.ts";

/** A configuration in a scenario. `startUs` is the start of the traffic. */
export interface RunSetup {
  readonly scenario: CheckedScenario;
  readonly configuration: CheckedConfiguration;
  readonly startUs: number;
  /** Whether the configuration is the ideal itself, so that no node has to answer. */
  readonly isIdeal?: boolean;
  /** Receives the share of the traffic that has passed. */
  readonly progress?: ((share: number) => void) | undefined;
}
