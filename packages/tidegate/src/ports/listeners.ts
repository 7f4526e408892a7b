import type { InternalTelemetry, Warning } from "./telemetry.ts";

/** The telemetries of a store's users. */
export class Listeners {
  /** Each telemetry once, even if limiters share it. */
  all: readonly InternalTelemetry[] = [];
  readonly #users = new Map<InternalTelemetry, number>();

  add(telemetry: InternalTelemetry | undefined, step = 1): void {
    if (telemetry === undefined) return;
    const users = (this.#users.get(telemetry) ?? 0) + step;
    if (users > 0) this.#users.set(telemetry, users);
    else this.#users.delete(telemetry);
    this.all = [...this.#users.keys()];
  }

  readonly warn = (warning: Warning): void => {
    for (const telemetry of this.all) telemetry.onWarning?.(warning);
  };

  /** Removes a user of `telemetry`, and the telemetry with its last user. */
  remove(telemetry: InternalTelemetry | undefined): void {
    this.add(telemetry, -1);
  }
}
