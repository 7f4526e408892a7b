import type { InternalTelemetry, Warning } from "./telemetry.ts";

/**
 * An application may create a limiter with new hooks for each request, and never close it. Beyond this number, each
 * takes the place of the one before it. So the first limiters and the newest get the store's events.
 */
const MAX_TELEMETRIES = 100;

/**
 * The telemetries to which a store reports its events. Several limiters may use one store, and may also share one
 * telemetry, which must still get each event only once. So each telemetry has a reference count.
 */
export class Listeners {
  /** Each telemetry once. The list is replaced, never changed, so a loop over it is safe. */
  all: readonly InternalTelemetry[] = [];
  readonly #users = new Map<InternalTelemetry, number>();

  add(telemetry: InternalTelemetry | undefined): void {
    if (telemetry === undefined) return;

    const hasRoom = this.#users.size < MAX_TELEMETRIES || this.#users.has(telemetry);
    if (!hasRoom) this.#users.delete(this.all.at(-1)!);
    this.#changeUsers(telemetry, 1);
  }

  /** Removes a user of `telemetry`, and the telemetry with its last user. */
  remove(telemetry: InternalTelemetry | undefined): void {
    if (telemetry !== undefined) this.#changeUsers(telemetry, -1);
  }

  readonly warn = (warning: Warning): void => {
    for (const telemetry of this.all) telemetry.onWarning?.(warning);
  };

  #changeUsers(telemetry: InternalTelemetry, change: number): void {
    const users = (this.#users.get(telemetry) ?? 0) + change;
    if (users > 0) this.#users.set(telemetry, users);
    else this.#users.delete(telemetry);

    this.all = [...this.#users.keys()];
  }
}
