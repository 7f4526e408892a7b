// A password that changes, such as a token that expires. The application provides a function that returns it.

import { HAS_PLACEHOLDER, hasPlaceholder } from "../../../options/placeholder.ts";
import { messageOf } from "../../../platform/message-of.ts";
import { waitAtMost } from "../../../ports/timer.ts";
import { systemTimer } from "../../../runtime/system.ts";

/** The longest wait for the application's function. A later result serves the next attempt to connect. */
export const PASSWORD_TIMEOUT_MS = 2_000;

/** A password that is read anew for each connection. ioredis converts it to a string only when it logs in. */
export class RotatingPassword {
  /** Why the last read has failed. The password before it may still be valid, so that is tried. */
  failure: string | undefined;
  readonly #read: () => string | Promise<string>;
  #value = "";
  #pending: Promise<unknown> | undefined;

  constructor(read: () => string | Promise<string>) {
    this.#read = read;
  }

  /** Reads the password again. Never rejects. Concurrent calls, as for the nodes of a Cluster, share one read. */
  refresh(): Promise<unknown> {
    this.#pending ??= waitAtMost(PASSWORD_TIMEOUT_MS, systemTimer, this.#update()).finally(() => {
      this.#pending = undefined;
    });
    return this.#pending;
  }

  async #update(): Promise<void> {
    // refresh() may stop waiting before the read ends. So record that failure now, and replace it when the read ends.
    this.failure ??= `it took more than ${PASSWORD_TIMEOUT_MS} ms`;

    try {
      const value = await this.#read();
      if (typeof value !== "string" || value === "") throw new Error("it is empty, or no string");
      if (hasPlaceholder(value)) throw new Error(`it ${HAS_PLACEHOLDER}`);

      this.#value = value;
      this.failure = undefined;
    } catch (error) {
      this.failure = messageOf(error);
    }
  }

  toString(): string {
    return this.#value;
  }
}
