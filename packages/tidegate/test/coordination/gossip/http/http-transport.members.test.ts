// A transport accepts messages and requests only from the nodes of its cluster.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { freeAddresses, NODE_TLS, startNode } from "tidegate-test-support/gossip-node";
import { test } from "vitest";

for (const { name, tls } of [
  { name: "HTTP", tls: undefined },
  { name: "TLS", tls: NODE_TLS },
]) {
  test(`${name}: a node that is not listed can send neither messages nor requests`, async (context) => {
    const other = await startNode(context, { members: [], tls });
    const { address } = other.transport;
    other.transport.serve(async () => assert.fail("the request was served"));
    const node = await startNode(context, { members: [address], tls });
    assert.equal(node.transport.isRejected!(), false);

    node.transport.send(address, Buffer.from("hello"));
    await eventually(() => assert.deepEqual(node.lost, ["unlisted"]));
    await assert.rejects(node.transport.request(address, Buffer.from("block")), /status 403/);
    assert.deepEqual(other.received, []);
    assert.deepEqual(other.rejected, ["unlisted", "unlisted"]);
    assert.equal(node.transport.isRejected!(), true);

    await other.transport.close();
    await eventually(() => {
      node.transport.send(address, Buffer.from("hello"));
      assert.equal(node.transport.isRejected!(), false, "a peer that has gone rejects nothing");
    });
  });
}

test("a member under another address is accepted once it has answered, until it restarts", async (context) => {
  const [listen, listed] = (await freeAddresses(2)) as [string, string];
  const node = await startNode(context, { listen, members: [listed] });
  const start = () => startNode(context, { listen: listed, advertise: "b", members: [listen] });
  const member = await start();

  node.transport.send(listed, Buffer.from("who is there?"));
  await eventually(() => {
    member.transport.send(listen, Buffer.from("b"));
    assert.equal(node.received[0], "b");
  });

  await member.transport.close();
  const next = await start();
  next.transport.send(listen, Buffer.from("another process"));
  await eventually(() => assert.deepEqual(next.lost, ["unlisted"]));
});
