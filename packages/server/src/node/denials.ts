// The denials of a node: their ids, and their log if it is configured.

import type { CheckRequest, Cost, Decision } from "tidegate";
import { countedKey } from "tidegate/internal/options";
import type { ServiceTelemetry } from "tidegate-control";
import type { Timers } from "tidegate-control/base";
import type { TelemetrySettings } from "../telemetry/telemetry-settings.ts";
import type { Control } from "./changes/control.ts";
import { type DeniedRequest, writeDenialId } from "./denial-ids.ts";
import { DenialLog } from "./denial-log.ts";

interface DenialParts {
  readonly configuration: TelemetrySettings;
  readonly control: Control;
  readonly telemetry: ServiceTelemetry;
  readonly timers: Timers;
}

export function openDenials(
  { configuration, control, telemetry, timers }: DenialParts,
  nodeName: () => string,
) {
  const describe = (
    decision: Decision,
    cost: Cost,
    plan?: CheckRequest["plan"],
  ): DeniedRequest => ({
    ...decision,
    key: countedKey(control.policies.hashKey(decision.policy, decision.key)),
    cost,
    plan,
    at: timers.timestamp(),
    node: nodeName(),
    revision: control.policies.revision,
  });
  const idOf = (denial: DeniedRequest) => writeDenialId(control.changes.log.secret, denial);
  const report = (problems: readonly string[]) => control.problems.set("denials", problems);

  const { denials } = configuration.log;
  const file = denials?.file;
  if (denials && !file) {
    report(["log.denials has no effect: set log.denials.file to a path or to stdout"]);
  }

  const log = file
    ? new DenialLog({ ...denials, file, timers, report, describe, idOf })
    : undefined;
  telemetry.denialLog = log;

  return {
    idOf(decision: Decision, { cost = 1, plan }: CheckRequest): string {
      const denial = describe(decision, cost, plan);
      const id = idOf(denial);
      log?.identified(denial, id);
      return id;
    },
    close: () => log?.close(),
  };
}
