import { decisionWith } from "../../../server/test/service-support.ts";
import { HISTORY_DEFAULTS } from "../../src/cluster/shared-history-settings.ts";
import type { StepStore } from "../../src/cluster/step-store.ts";
import { Recorder } from "../../src/history/recorder.ts";
import { collectPolicyFacts } from "../../src/traffic/policy-facts.ts";
import { ServiceTelemetry } from "../../src/traffic/service-telemetry.ts";
import { at, createClock } from "./support.ts";

export const neverExpires = () => false;

/**
 * Creates a recorder for the policy "api", which writes to `store`. `rotate` ends ten seconds and writes them. `read`
 * returns the step at 03:00, by default that of an hour.
 */
export function createRecorder(store: StepStore, node = "a") {
  const { timers, jump } = createClock(at("03:00"));
  const telemetry = new ServiceTelemetry({ api: collectPolicyFacts({ limits: [] }, "local") });
  const readiness = { check: () => ({ store: "reachable" as const, circuits: [] }) };
  const logLines: string[] = [];
  const log = (_: object, line: string) => void logLines.push(line);
  const logger = { info: log, warn: log };
  const recorder = new Recorder({
    node,
    settings: HISTORY_DEFAULTS,
    store,
    telemetry,
    readiness,
    timers,
    logger,
  });

  const deny = (key: string, { times = 1, limitName = "api" } = {}) => {
    for (let count = 0; count < times; count += 1)
      telemetry.onDecision(decisionWith({ key, allowed: false, limitName }));
  };
  const rotate = async () => {
    jump(10_000);
    telemetry.rotate();
    await recorder.flush();
  };
  const read = async (stepMs = 3_600_000) =>
    (await recorder.read({ stepMs, starts: [Date.parse(at("03:00"))] })).steps[0]!;
  return { recorder, deny, rotate, read, logLines };
}
