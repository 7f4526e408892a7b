// What the ports of a service must accept: the large headers that a proxy passes on, and both versions of IP.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { networkInterfaces } from "node:os";
import { test } from "vitest";
import { OPEN_ACCESS } from "./config/support.ts";
import { startWithAllPorts } from "./raw-connections.ts";

test("a forward auth endpoint accepts 60 kB of cookies", async (context) => {
  const { open } = await startWithAllPorts(context, {
    needsToken: false,
    extraYaml: "forwardAuth: { site: { policy: api, key: ip } }",
  });
  const cookieLine = `${"Cookie: a=".padEnd(7_500, "x")}\r\n`;
  const cookies = cookieLine.repeat(60_000 / 7_500);
  const request = `GET /forward-auth/site HTTP/1.1\r\nHost: a\r\n${cookies}X-Forwarded-For: 192.0.2.1\r\n\r\n`;
  const proxy = await open("http");

  assert.match(await proxy.ask(request), /^HTTP\/1.1 200/);
});

test("large headers of a proxy's clients end its connection in order, and never cut it", async (context) => {
  const { open } = await startWithAllPorts(context, {
    needsToken: false,
    extraYaml: "forwardAuth: { site: { policy: api, key: ip } }",
  });
  let proxy = await open("http");
  const large = "x".repeat(58_000);

  // The large field comes after 0 to 89 small ones: first as a name, then as a value.
  for (let round = 0; round < 180; round += 1) {
    const smallFields = "A: b\r\n".repeat(Math.floor(round / 2));
    const largeField = round % 2 === 0 ? `${large}: b` : `A: ${large}`;
    const fields = smallFields + largeField;
    const answer = await proxy.ask(
      `GET /forward-auth/site HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 192.0.2.1\r\n${fields}\r\n\r\n`,
    );
    assert.match(answer, /^HTTP\/1.1 (200|429)/);
    if (answer.includes("Connection: close")) proxy = await open("http");
  }
});

test('with the host "::", every port accepts IPv6 and IPv4', async (context) => {
  const { service } = await startWithAllPorts(context, {
    needsToken: false,
    extraYaml: `host: "::"\n${OPEN_ACCESS}`,
  });
  const hasIpv6 = Object.values(networkInterfaces())
    .flat()
    .some((entry) => entry?.address === "::1");

  for (const { port } of Object.values(service.addresses)) {
    for (const host of hasIpv6 ? ["::1", "127.0.0.1"] : ["127.0.0.1"]) {
      const socket = connect(port, host);
      await once(socket, "connect");
      socket.destroy();
    }
  }
});
