// What docs/recipes/mcp.md says about the SDKs of MCP.

import assert from "node:assert/strict";
import { inspect } from "node:util";
import { Client, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";
import { McpServer as McpServer1 } from "@modelcontextprotocol/sdk/server/mcp.js";
import { InMemoryTransport, McpServer, ProtocolError } from "@modelcontextprotocol/server";

const about = { name: "weather", version: "1.0.0" };
const denial = () => new ProtocolError(-32_000, "Rate limit reached", { retryAfterMs: 4_321 });
const shown = (value) => inspect(value, { depth: null, showHidden: true });

const mcp = new McpServer(about);
const seen = [];
mcp.server.use("*", (request, ctx, next) => {
  seen.push(request.method);
  return next(request, ctx);
});
mcp.server.use("resources/read", () => Promise.reject(denial()));
mcp.registerTool("forecast", {}, () => Promise.reject(denial()));
mcp.registerResource("map", "weather://map", {}, () => ({ contents: [] }));
const client = new Client(about);
const [near, far] = InMemoryTransport.createLinkedPair();
await Promise.all([mcp.connect(far), client.connect(near)]);

const result = await client.callTool({ name: "forecast" });
assert.ok(result.isError);
assert.ok(!shown(result).includes("4321"), "an error in a tool loses its data");
await assert.rejects(client.readResource({ uri: "weather://map" }), {
  data: { retryAfterMs: 4_321 },
});
assert.deepEqual(seen, [], "`use` has no wildcard");
await client.close();

// After a 429 over HTTP, the client's error has the status, but not the wait.
const fetch = async () => new Response("", { status: 429, headers: { "retry-after": "4321" } });
const transport = new StreamableHTTPClientTransport(new URL("https://example.com/mcp"), { fetch });
const error = await new Client(about).connect(transport).then(assert.fail, (thrown) => thrown);
assert.match(shown(error), /429/);
assert.doesNotMatch(shown({ ...error }), /4321/);

assert.equal(new McpServer1(about).server.use, undefined, "version 1 has no middleware");
