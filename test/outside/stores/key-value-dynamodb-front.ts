// Stands in front of dynalite, and adds the parts of DynamoDB that it lacks: errors on command, a setting for the time
// to live, and throttling.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import type { Scope } from "tidegate-test-support/suite-scope";

/** Returns the name of an error with which to answer, or undefined to pass the request on. */
type Refuse = (operation: string, body: string) => string | undefined;

const HEADERS = ["authorization", "content-type", "x-amz-date", "x-amz-target"];

export async function startDynamodbFront(dynalite: string, scope: Scope) {
  const front = {
    port: 0,
    url: "",
    refuse: (() => undefined) as Refuse,
    /** The attribute of the time to live, by table. */
    timeToLive: new Map<string, string>(),
  };

  function answerItself(operation: string, body: string): Response | undefined {
    const error = front.refuse(operation, body);
    if (error !== undefined) {
      const fields = { __type: `com.amazonaws.dynamodb.v20120810#${error}`, message: error };
      return Response.json(fields, { status: 400 });
    }
    if (!operation.endsWith("TimeToLive")) return undefined;

    const { TableName, TimeToLiveSpecification: change } = JSON.parse(body);
    if (change?.Enabled) front.timeToLive.set(TableName, change.AttributeName);
    const AttributeName = front.timeToLive.get(TableName);
    const TimeToLiveStatus = AttributeName === undefined ? "DISABLED" : "ENABLED";
    return Response.json({ TimeToLiveDescription: { AttributeName, TimeToLiveStatus } });
  }

  const server = createServer(async (request, response) => {
    try {
      const body = await text(request);
      const operation = String(request.headers["x-amz-target"]).split(".")[1]!;
      const headers = HEADERS.map((name): [string, string] => [
        name,
        String(request.headers[name]),
      ]);
      const answer =
        answerItself(operation, body) ?? (await fetch(dynalite, { method: "POST", headers, body }));

      const answerBody = await answer.text();
      response
        .writeHead(answer.status, { "content-type": "application/x-amz-json-1.0" })
        .end(answerBody);
    } catch {
      // A test has cut the connection, or has ended.
      response.destroy();
    }
  });

  await once(server.listen(0, "127.0.0.1"), "listening");
  scope.onTestFinished(() => server.close().closeAllConnections());
  front.port = (server.address() as AddressInfo).port;
  front.url = `http://127.0.0.1:${front.port}`;
  return front;
}

/**
 * Throttles as a partition does, with each item in a partition of its own. It takes 1,000 write units a second, and a
 * write costs one for each kilobyte. Source: DynamoDB's developer guide, "warm-throughput-scenarios".
 * A second lasts until its units are used up, so that a busy machine is throttled too.
 */
export function throttleWrites(onThrottle: () => void): Refuse {
  const seconds = new Map<string, { endsAt: number; units: number }>();
  return (operation, body) => {
    if (operation !== "PutItem") return undefined;

    const { id, payload } = JSON.parse(body).Item;
    const second = seconds.get(id.S) ?? { endsAt: performance.now() + 1_000, units: 0 };
    const units = second.units + Math.ceil(payload.S.length / 1_024);
    if (units <= 1_000) {
      seconds.set(id.S, { ...second, units });
      return undefined;
    }

    if (performance.now() > second.endsAt) seconds.delete(id.S);
    onThrottle();
    return "ThrottlingException";
  };
}
