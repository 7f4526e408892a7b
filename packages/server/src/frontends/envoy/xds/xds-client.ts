// Follows the limits of a control plane, by the state-of-the-world variant of xDS. Each response replaces all limits.
// They stay while there is no stream.

import { hash } from "node:crypto";
import { addAbortListener } from "node:events";
import { show } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { inSlices, within } from "tidegate-control/base";
import type { FrontendContext } from "../../frontend.ts";
import type { ImportedLimits } from "../ratelimit/ratelimit-import.ts";
import type { XdsSettings } from "../xds-settings.ts";
import { importResources } from "./xds-import.ts";
import type { DiscoveryResponse } from "./xds-messages.ts";
import { openXdsStream, type XdsStream } from "./xds-stream.ts";

const FIRST_RETRY_MS = 250;
const LAST_RETRY_MS = 5_000;
/** The timeout of a connection, and the time after which a silent server is reported. */
const SILENCE_MS = 5_000;
/** go-control-plane sends a rejected configuration again at once. */
const REJECTION_DELAY_MS = 2_000;
const MAX_WARNINGS = 20;

export interface XdsContext extends Pick<FrontendContext, "logger" | "node" | "timers"> {
  /** See RatelimitImport. */
  readonly keepsExtras: boolean;
  /** They may be from another server. */
  hasLimits(): boolean;
  /** Called when limits have arrived, or a failure is reported. */
  tried(): void;
}

/** Puts limits in force, and returns warnings about them. It rejects if they change nothing. */
export type ApplyLimits = (limits: ImportedLimits) => Promise<readonly string[]>;

export class XdsClient {
  readonly #context: XdsContext;
  readonly #xds: XdsSettings;
  readonly #signal: AbortSignal;
  readonly #apply: ApplyLimits;
  /** About the limits in force. */
  #warnings: readonly string[] = [];
  /** The number of accepted responses. */
  #accepted = 0;
  /** Of the limits in force, see digestOf(). */
  #digest: string | undefined;

  constructor(context: XdsContext, xds: XdsSettings, apply: ApplyLimits, signal: AbortSignal) {
    this.#context = context;
    this.#xds = xds;
    this.#apply = apply;
    this.#signal = signal;
  }

  /** Opens one stream after another, until the signal aborts. */
  async run(): Promise<void> {
    const { url, nodeId } = this.#xds;
    this.#context.logger.info({ url, nodeId }, "waiting for limits over xDS");
    for (let waitMs = FIRST_RETRY_MS; !this.#signal.aborted; ) {
      const accepted = this.#accepted;
      // If a name has several addresses, the message is empty.
      const reason = await this.#read().catch((error) => messageOf(error) || error.code);
      if (this.#signal.aborted) return;
      if (this.#accepted > accepted) {
        this.#context.logger.info(
          { reason },
          "the xDS stream has ended; keeping the current limits",
        );
        waitMs = FIRST_RETRY_MS;
      } else this.#report(`cannot get limits from ${url} (${reason.trim()})`);
      await this.#wait(waitMs);
      waitMs = Math.min(2 * waitMs, LAST_RETRY_MS);
    }
  }

  /** Applies the responses of one stream, and rejects when it ends. */
  async #read(): Promise<void> {
    const stream = openXdsStream(this.#xds, this.#context.timers, this.#signal);
    const cancelTimer = this.#context.timers.after(SILENCE_MS, () => this.#silent(stream));
    try {
      // A server counts its versions anew after each start, so a new stream names none.
      let version: string | undefined;
      stream.send({});
      for await (const response of stream.responses) {
        cancelTimer();
        const error = await this.#accept(response).then(() => "", messageOf);
        if (error === "") version = response.version;
        else {
          this.#report(`version ${show(response.version)} of the limits is rejected (${error})`);
          await this.#wait(REJECTION_DELAY_MS);
        }
        stream.send({ version, nonce: response.nonce, error });
      }
    } finally {
      cancelTimer();
      stream.close();
    }
  }

  #silent(stream: XdsStream): void {
    const { url, nodeId } = this.#xds;
    const causes = "it has none yet, or the node id is wrong";
    if (!stream.isConnected) stream.close(`no connection within ${SILENCE_MS} ms`);
    else this.#report(`${url} has sent no limits for the node id ${show(nodeId)}: ${causes}`);
  }

  /** Envoy Gateway sends all limits again whenever the endpoints of any backend change. */
  async #accept(response: DiscoveryResponse): Promise<void> {
    const digest = digestOf(response);
    if (digest !== this.#digest) await this.#import(response);
    this.#digest = digest;
    this.#accepted += 1;
    this.#report();
  }

  async #import(response: DiscoveryResponse): Promise<void> {
    const { keepsExtras, timers } = this.#context;
    const limits = await inSlices(importResources(response, keepsExtras), timers);
    const warnings = [...limits.warnings, ...(await this.#apply(limits))];
    const more = warnings.splice(MAX_WARNINGS).length;
    this.#warnings = more > 0 ? [...warnings, `${more} more rules have problems`] : warnings;
    const sizes = { domains: limits.domains.size, policies: limits.policies.size };
    this.#context.logger.info({ version: response.version, ...sizes }, "received limits over xDS");
  }

  /** Shows the warnings, after a failure with its effect. */
  #report(failure?: string): void {
    if (this.#signal.aborted) return;
    const effect = this.#context.hasLimits()
      ? "The last limits from xDS still apply, and may be stale"
      : "No xDS limits are enforced";
    const problems = failure ? [`${effect}: ${failure}`, ...this.#warnings] : this.#warnings;
    this.#context.node.control.problems.set("xds", problems);
    this.#context.tried();
  }

  async #wait(ms: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const listener = addAbortListener(this.#signal, () => resolve());
    await within(ms, this.#context.timers, promise);
    listener[Symbol.dispose]();
  }
}

/** Sorted, because go-control-plane sends the resources in any order. */
function digestOf({ resources }: DiscoveryResponse): string {
  const digests = resources.map(
    ({ type, value }) => `${type} ${hash("sha256", Buffer.from(value))}`,
  );
  return hash("sha256", digests.sort().join());
}
