import type { InternalTelemetry, Warning } from "./telemetry.ts";

/** The telemetries of a store's users. */
export class Listeners {
  /** Each telemetry once, even if limiters share it. */
  all: readonly InternalTelemetry[] = [];
  readonly #ofUsers: InternalTelemetry[] = [];

  add(telemetry: InternalTelemetry | undefined): void {
    if (telemetry !== undefined) this.#ofUsers.push(telemetry);
    this.all = [...new Set(this.#ofUsers)];
  }

  readonly warn = (warning: Warning): void => {
    for (const telemetry of this.all) telemetry.onWarning?.(warning);
  };

  /** Removes a user of `telemetry`, and the telemetry with its last user. */
  remove(telemetry: InternalTelemetry | undefined): void {
    const index = this.#ofUsers.indexOf(telemetry!);
    if (index !== -1) this.#ofUsers.splice(index, 1);
    this.all = [...new Set(this.#ofUsers)];
  }
}
