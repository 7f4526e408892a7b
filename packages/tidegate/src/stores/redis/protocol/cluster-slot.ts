// Finds the slot of a key in a Redis Cluster. Each server owns some of the slots, and a script may use only keys of one
// slot. Source: Redis Cluster specification, "Key distribution model".

import { Buffer } from "node:buffer";

export const CLUSTER_SLOTS = 16_384;
const NOT_ASCII = /[^\0-\x7f]/;

// A check needs the slot of its key twice, so the last one is cached.
let lastName: string | undefined;
let lastSlot = 0;

/** Returns the slot, 0 to 16383, of a Redis key: the checksum of its hash tag. */
export function slotOf(name: string): number {
  if (name !== lastName) {
    lastSlot = crc16(toByteString(tagOf(name))) % CLUSTER_SLOTS;
    lastName = name;
  }
  return lastSlot;
}

/** Returns the hash tag of a Redis key, which is the text in its first braces, or the whole key if it has none. */
export function tagOf(name: string): string {
  const open = name.indexOf("{");
  return open < 0 ? name : name.slice(open + 1, name.indexOf("}", open));
}

/** Returns a string with one character for each byte of the text in UTF-8. */
function toByteString(text: string): string {
  // Encoding takes longer than all the rest, and ASCII needs none.
  return NOT_ASCII.test(text) ? Buffer.from(text).toString("latin1") : text;
}

const CRC_POLYNOMIAL = 0x1021;

/** The checksum of each single byte. */
const CRC_TABLE = new Uint16Array(256).map((_, byte) => {
  let crc = byte << 8;
  for (let bit = 0; bit < 8; bit += 1) {
    crc = crc & 0x8000 ? (crc << 1) ^ CRC_POLYNOMIAL : crc << 1;
  }
  return crc;
});

/** CRC16 in its variant XMODEM. */
function crc16(bytes: string): number {
  let crc = 0;
  for (let index = 0; index < bytes.length; index += 1) {
    const tableIndex = ((crc >> 8) ^ bytes.charCodeAt(index)) & 0xff;
    crc = ((crc << 8) ^ CRC_TABLE[tableIndex]!) & 0xffff;
  }
  return crc;
}
