// Ends a connection with a TCP reset. After an ordinary close, the kernel goes on sending the unacknowledged data for
// minutes. A call that failed during a network outage would then run after the recovery, and could undo newer calls.

import type { Socket } from "node:net";

/** Node's private handle of a socket. That of a TLS socket has the TCP handle as its parent. */
interface Handle {
  readonly _parent?: Handle;
  close(done: () => void): unknown;
  /** Like `close`, with a reset. A Unix socket does not have it. */
  reset?(done: () => void): unknown;
}

/** Destroys a socket, and discards its unsent data. If a reset is not possible, the socket is closed as usual. */
export function resetSocket(socket: Socket, error: Error): void {
  const tcp = findTcpHandle(socket);

  // libuv rejects a reset while end() is under way, and the socket would then stay open.
  const isEnding = socket.writableEnded && !socket.writableFinished;
  if (tcp?.reset !== undefined && !isEnding) {
    // The public resetAndDestroy() throws for a TLS socket, and cannot pass the error on to the other calls in flight.
    // destroy() calls the handle's close(), so make that a reset.
    tcp.close = tcp.reset;
  }

  socket.destroy(error);
}

function findTcpHandle(socket: Socket): Handle | undefined {
  // Deno imitates Node's handles, but its socket would never emit "close", so ioredis would not reconnect.
  if ("Deno" in globalThis) return undefined;

  const handle: Handle | null = Reflect.get(socket, "_handle");
  return handle?._parent ?? handle ?? undefined;
}
