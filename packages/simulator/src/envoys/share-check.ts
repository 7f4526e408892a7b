// The "bound" check for Envoys. Quota nodes assign each Envoy a share of a key's limit. A share must never grow unless
// all shares of its key together fit into the limit.

import { COUNTED_MS, type QuotaLimit, REPORT_MS } from "tidegate-envoy-quota";
import type { RunSetup } from "../measure/run-setup.ts";
import type { CheckResult } from "../report.ts";
import { sum } from "../world/sums.ts";
import type { VirtualTime } from "../world/virtual-time.ts";
import type { QuotaProcess } from "./quota-process.ts";
import type { SimulatedEnvoy } from "./simulated-envoy.ts";

/** An Envoy gets its first share of a key even if there is no room. The other nodes receive that claim in this time. */
const FIRST_SHARE_US = 500_000;
/** After a fault, the nodes need this long to agree on the shares again. */
const RECOVERY_US = 1_000 * (COUNTED_MS + REPORT_MS);
const ROUNDING = 1e-9;

interface QuotaService {
  readonly time: VirtualTime;
  readonly limit: QuotaLimit;
  readonly nodes: readonly QuotaProcess[];
  readonly envoys: readonly SimulatedEnvoy[];
}

export class ShareCheck {
  readonly #setup: RunSetup;
  readonly #service: QuotaService;
  /** For each Envoy, the time of the first assignment of each key on its current stream. */
  readonly #firstAssignedUs = new Map<SimulatedEnvoy, Map<string, number>>();
  /** The largest sum of the shares of one key at a moment when one of them grew, in requests per second. */
  #maxAssigned = 0;

  constructor(setup: RunSetup, service: QuotaService) {
    this.#setup = setup;
    this.#service = service;
  }

  /** Returns the observer for a new stream of an Envoy. It takes each key that was assigned, with its earlier rate. */
  watchStream(envoy: SimulatedEnvoy): (key: string, rateBefore: number) => void {
    const firstAssignedUs = new Map<string, number>();
    this.#firstAssignedUs.set(envoy, firstAssignedUs);

    return (key, rateBefore) => {
      const isFirst = rateBefore === 0 || !firstAssignedUs.has(key);
      if (isFirst) firstAssignedUs.set(key, this.#service.time.nowUs);
      else if (envoy.rateOf(key) > rateBefore) this.#recordGrownShare(key);
    };
  }

  #recordGrownShare(key: string): void {
    if (this.#isLogImpaired()) return;

    const { time, envoys } = this.#service;
    const rates = envoys.map((envoy) => {
      const ageUs = time.nowUs - (this.#firstAssignedUs.get(envoy)?.get(key) ?? 0);
      return ageUs > FIRST_SHARE_US ? envoy.rateOf(key) : 0;
    });
    this.#maxAssigned = Math.max(this.#maxAssigned, sum(rates));
  }

  /** Whether some node may have missed claims. The limit is not guaranteed then. */
  #isLogImpaired(): boolean {
    const nowUs = this.#service.time.nowUs - this.#setup.startUs;
    const hasFault = this.#setup.scenario.faults.some(({ fault, atUs, untilUs }) => {
      const affectsLog =
        fault.startsWith("store-") || ["partition", "network", "pause"].includes(fault);
      return affectsLog && atUs <= nowUs && nowUs <= untilUs + RECOVERY_US;
    });
    return hasFault || this.#service.nodes.some(({ hasLogFailure }) => hasLogFailure);
  }

  verdict(): CheckResult {
    // A limit of 0 would give NaN.
    const ratio = this.#maxAssigned / this.#service.limit.perSecond || 0;
    const detail = `when a share grew, all shares of its key were at most ${ratio.toFixed(3)} × the limit`;
    return { check: "bound", held: ratio <= 1 + ROUNDING, detail };
  }
}
