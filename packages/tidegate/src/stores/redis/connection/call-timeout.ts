// The timeout of a call on a connection that Tidegate has opened. For a call that may wait 50 ms for a connection:
//
//   after      if it is still queued    if it was written to a socket
//   50 ms      it is abandoned          it goes on, because a slow reply must not cost the connection
//   1,000 ms                            it is abandoned, and its connection is reset
//
// An abandoned call is rejected, and is never written afterwards.

import { scaleTimeout } from "../../../platform/timeout-scale.ts";
import { afterSteps, BACKGROUND } from "../../../ports/timer.ts";
import { systemTimer } from "../../../runtime/system.ts";
import { CALL_TIMEOUT_MS } from "../timeouts.ts";
import type { AbandonableCommand } from "./abandonable-command.ts";
import type { ReconnectingClient } from "./reconnecting-client.ts";
import { resetSocket } from "./reset-socket.ts";

/** Starts the timeout of a call that the client has just written or queued. Returns a function that cancels it. */
export function startCallTimeout(
  client: ReconnectingClient,
  call: AbandonableCommand,
  waitMs: number,
): () => void {
  const writesAtStart = call.writes;

  const afterWait = () => {
    if (client.isWaiting(call)) return client.abandonWaiting(call, waitMs);

    // Even at 0 ms, this timer lets data be read that arrived while this process was busy.
    const restMs = Math.max(CALL_TIMEOUT_MS - waitMs, 0);
    cancel = systemTimer.after(scaleTimeout(restMs), () =>
      abandonUnanswered(client, call, writesAtStart),
    );
  };

  const options = client.keepsProcessAlive ? undefined : BACKGROUND;
  let cancel = systemTimer.after(
    scaleTimeout(Math.min(waitMs, CALL_TIMEOUT_MS)),
    afterWait,
    options,
  );
  return () => cancel();
}

function abandonUnanswered(
  client: ReconnectingClient,
  call: AbandonableCommand,
  writesAtStart: number,
): void {
  const error = new Error(`no answer within ${CALL_TIMEOUT_MS} ms`);
  call.abandon(error);

  // A call that was queued or redirected has reached its connection late. That connection gets a full timeout too.
  const wasWrittenLate = call.writes > writesAtStart;
  const reset = () => resetIfOwesReply(client, call, error);
  if (wasWrittenLate) afterSteps(systemTimer, CALL_TIMEOUT_MS, reset, BACKGROUND);
  else reset();
}

/** Resets the connection that still owes the reply to an abandoned call: it is silent, or too far behind. */
function resetIfOwesReply(
  client: ReconnectingClient,
  call: AbandonableCommand,
  error: Error,
): void {
  const socket = call.lastStream;
  if (socket === undefined || socket.destroyed) return;

  // ioredis sends the calls of a lost Cluster node to any other node, which answers with a redirection. Such a call
  // times out while it waits for the lost node, and the healthy node must keep its connection.
  const unanswered = client.findNodeOf(call)?.commandQueue.toArray();

  // If ioredis has given the socket up, its queue is unknown.
  const mayOweReply = unanswered?.some(({ command }) => command === call) ?? true;
  if (mayOweReply) resetSocket(socket, error);
}
