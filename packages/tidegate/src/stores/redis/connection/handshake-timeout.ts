// Ends a connection that is silent during its handshake, so that ioredis tries a new one. Either the connection was
// accepted but never answered, or its server is loading data, and ioredis would pause for up to ten seconds. Only for
// connections that Tidegate opens.

import { scaleTimeout } from "../../../platform/timeout-scale.ts";
import { BACKGROUND, type Timer } from "../../../ports/timer.ts";

/** A tunnel accepts a connection at once, so the first answer can take two round trips. */
const MAX_SILENCE_MS = 1_000;

/** The members of an ioredis client that are needed here. */
interface WatchedClient {
  readonly stream?: {
    on(event: "data", listener: () => void): unknown;
    destroy(error: Error): unknown;
  };
  on(event: "connect" | "ready" | "close", listener: () => void): unknown;
}

/**
 * Watches every handshake of a client, including those of reconnects.
 * @param endsOnReady false if the caller adds steps of its own to the handshake of ioredis.
 * @returns a function by which such a caller ends the present handshake.
 */
export function watchHandshakes(
  client: WatchedClient,
  timer: Timer,
  { endsOnReady = true } = {},
): () => void {
  /** The socket whose handshake is under way. */
  let handshakeStream: WatchedClient["stream"];
  let cancelTimeout = () => {};

  function restartTimeout(): void {
    cancelTimeout();
    const stream = handshakeStream;
    const destroy = () => {
      stream?.destroy(new Error(`no data for ${MAX_SILENCE_MS} ms during connection setup`));
    };
    // If this process was busy, data may be waiting to be read. So the timeout sets a second timer, of 0 ms. Any data
    // is read before that one fires, and cancels it.
    const destroyAfterReading = () => {
      cancelTimeout = timer.after(0, destroy);
    };
    cancelTimeout = timer.after(scaleTimeout(MAX_SILENCE_MS), destroyAfterReading, BACKGROUND);
  }

  function beginHandshake(): void {
    const { stream } = client;
    handshakeStream = stream;
    stream?.on("data", () => {
      if (handshakeStream === stream) restartTimeout();
    });
    restartTimeout();
  }

  function endHandshake(): void {
    handshakeStream = undefined;
    cancelTimeout();
  }

  client.on("connect", beginHandshake);
  if (endsOnReady) client.on("ready", endHandshake);
  client.on("close", endHandshake);
  return endHandshake;
}
