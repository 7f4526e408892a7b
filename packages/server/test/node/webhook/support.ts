import { once } from "node:events";
import { createServer, type OutgoingHttpHeaders } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import type { TestContext } from "vitest";

export const SECRET = `whsec_${Buffer.alloc(32, "a secret").toString("base64")}`;

/** Starts a server that keeps the webhooks it receives. Set `answer` to change its responses; status 0 is none. */
export async function startReceiver(t: TestContext) {
  const receiver = {
    url: "",
    received: [] as { headers: Record<string, string>; body: string }[],
    answer: { status: 204 } as { status: number; headers?: OutgoingHttpHeaders },
  };
  const server = createServer(async (request, response) => {
    const body = await text(request).catch(() => undefined);
    if (body === undefined) return;

    receiver.received.push({ headers: request.headers as Record<string, string>, body });
    const { status, headers } = receiver.answer;
    if (status !== 0) response.writeHead(status, headers).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.onTestFinished(() => {
    server.close();
    server.closeAllConnections();
  });

  receiver.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/hooks`;
  return receiver;
}
