// The calls of clients over HTTP and gRPC, which pass between versions. record() captures requests and responses of
// this version. read() proves that this service answers the requests of any version as they were answered then, and
// that those responses can still be read.

import assert from "node:assert/strict";
import { createClient } from "tidegate-client";
import { PROTO_FILE, protobuf } from "../../../packages/server/test/service-support.ts";
import type { StoredFormat } from "./format.ts";
import { startWith } from "./sample-service.ts";
import { expectStory, writeStory } from "./story.ts";

/** Version 0.1 counted the units of a sliding window until the end of the next one. They now return after one day. */
function withExactResets(response: string): string {
  if (!response.includes('"policy":"sliding"')) return response;
  return response
    .replaceAll('"resetAfterMs":129600000', '"resetAfterMs":86400000')
    .replaceAll("2027-02-04T00:00:00.000Z", "2027-02-03T12:00:00.000Z");
}

/** The bodies of `POST /v1/batch`, which the clients of all languages use. */
export const clientCalls: StoredFormat<[request: string, response: string][]> = {
  async record(context) {
    const { url } = await startWith(context);
    const calls: [string, string][] = [];
    const fetchAndRecord = async (address: string, init: RequestInit) => {
      const response = await fetch(address, init);
      calls.push([String(init.body), await response.clone().text()]);
      return response;
    };
    const client = createClient({ url, timeout: "1m", fetch: fetchAndRecord });

    await writeStory(client);
    await expectStory(client);
    await client.close();
    return calls;
  },
  async read(context, calls) {
    // An earlier client and this service. An answer may gain fields.
    const { http } = await startWith(context);
    for (const [request, response] of calls) {
      const { catalog: _, ...expected } = JSON.parse(withExactResets(response));
      assert.partialDeepStrictEqual((await http("POST", "/v1/batch", request)).json, expected);
    }

    await expectClientReads(calls.map(([, response]) => response));
  },
};

/** This client, and the responses of another version of the service. */
export async function expectClientReads(responses: string[]): Promise<void> {
  const replay = async () => new Response(responses.shift());
  const client = createClient({ url: "http://service", timeout: "1m", fetch: replay });
  await writeStory(client);
  await expectStory(client);
  await client.close();
}

const ANN = { policy: "fixed", key: "ann" };
const HELD = { id: "job-1", ttl_ms: 60_000, requests: [{ ...ANN, cost: 2 }] };
/** By method, a request. They run in this order on one service. */
const GRPC_CALLS: Record<string, object> = {
  CheckLimit: { ...ANN, cost: 3, id: "order-1" },
  Reserve: HELD,
  Extend: { reservation: HELD },
  Settle: { reservation: HELD, used: [{ cost: 1 }] },
  Refund: { ...ANN, cost: 2 },
  GetUsage: { requests: [ANN] },
  Block: { ...ANN, duration_ms: 60_000 },
  GetStatus: ANN,
  Reset: ANN,
};

function typesOf(method: string) {
  const root = new protobuf.Root().loadSync(PROTO_FILE, { keepCase: true });
  const { requestType, responseType } = root.lookupService("RateLimiter").methods[method]!;
  return {
    requestType: root.lookupType(`tidegate.v1.${requestType}`),
    responseType: root.lookupType(`tidegate.v1.${responseType}`),
  };
}

/** The bytes of a request and its response, in Base64, and the response with the names of its fields. */
type GrpcCall = [method: string, request: string, response: string, decoded: object];

export const grpcCalls: StoredFormat<GrpcCall[]> = {
  async record(context) {
    const { grpc } = await startWith(context);
    const calls: GrpcCall[] = [];
    for (const [method, fields] of Object.entries(GRPC_CALLS)) {
      const { requestType, responseType } = typesOf(method);
      const request = Buffer.from(requestType.encode(fields).finish());
      const response = await grpc.callBytes(method, request);
      const decoded = responseType.decode(response).toJSON();
      calls.push([method, request.toString("base64"), response.toString("base64"), decoded]);
    }
    return calls;
  },
  async read(context, calls) {
    const { grpc } = await startWith(context);
    for (const [method, request, recordedResponse, expected] of calls) {
      const presentResponse = await grpc.callBytes(method, Buffer.from(request, "base64"));
      const { responseType } = typesOf(method);
      for (const bytes of [Buffer.from(recordedResponse, "base64"), presentResponse]) {
        assert.partialDeepStrictEqual(responseType.decode(bytes).toJSON(), expected);
      }
    }
  },
};
