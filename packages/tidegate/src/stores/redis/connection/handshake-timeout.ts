// Ends a connection that is silent during its set-up: it was accepted but never answered, or its server is loading data
// and ioredis would pause for up to ten seconds. Only for connections that Tidegate opens.

import { BACKGROUND, type Timer } from "../../../ports/timer.ts";

/** Longest silence during set-up. A tunnel accepts at once, so the first answer takes two round trips. */
const SILENT_MS = 1_000;

/** The members of an ioredis connection that Tidegate uses. */
export interface OwnLink {
  readonly stream?: {
    on(event: "data", listener: () => void): unknown;
    destroy(error: Error): unknown;
  };
  on(event: "connect" | "ready" | "close", listener: () => void): unknown;
}

/**
 * Watches every set-up of a connection, including reconnects.
 * @param isLonger whether the set-up goes on after ioredis' part. The returned function then ends it.
 */
export function watchSetUp(link: OwnLink, timer: Timer, isLonger = false): () => void {
  let cancel = () => {};
  /** Stream of the connection in set-up. */
  let current: OwnLink["stream"];
  const wait = () => {
    cancel();
    const stream = current;
    // If this process was busy for that long, data may have arrived already. The second timer lets it be read.
    cancel = timer.after(
      SILENT_MS,
      () => {
        cancel = timer.after(0, () => {
          stream?.destroy(new Error(`no data for ${SILENT_MS} ms during connection setup`));
        });
      },
      BACKGROUND,
    );
  };
  const end = () => {
    current = undefined;
    cancel();
  };
  link.on("connect", () => {
    const { stream } = link;
    current = stream;
    stream?.on("data", () => {
      if (current === stream) wait();
    });
    wait();
  });
  if (!isLonger) link.on("ready", end);
  link.on("close", end);
  return end;
}
