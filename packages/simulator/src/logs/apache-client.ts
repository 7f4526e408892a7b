// Splits the text before the time in Apache's formats. Its fields have no quotes, and many servers add their own:
//
//   192.0.2.1 - jane                    address, identity and user
//   example.org:80 192.0.2.1 - jane     the same after a host (vhost_combined)
//   web 7 192.0.2.1 - jane              the same after an unknown prefix
//   10.0.0.1 [192.0.2.1] - -            rejected, because each address can be the client's

import { isIP } from "node:net";
import { CONVERT_THE_LOG } from "./line-fields.ts";

const SEVERAL_ADDRESSES = `begins with several addresses, and each can be the client's; ${CONVERT_THE_LOG}`;
const UNKNOWN_PREFIX = `has unknown fields before its time, and no IP address among them; ${CONVERT_THE_LOG}`;

/** An IP address, no identity, and a user: "192.0.2.1 - jane". */
const USUAL_CLIENT = /^([\d.]+|[\da-f:]+) - ([\w-]+)$/;
const PORT = /:\d+$/;

/** The identity and the user. */
const WORDS_AFTER_ADDRESS = 2;

/** The fields, or the reason why they cannot be told apart. */
export type ClientFields =
  { readonly fields: Readonly<Record<string, string | undefined>> } | { readonly problem: string };

export function splitClient(text: string): ClientFields {
  // The usual form needs no search for IP addresses, which takes longer than all the rest of a line.
  const usual = USUAL_CLIENT.exec(text);
  if (usual) {
    const [, address, user] = usual;
    return { fields: { address, user } };
  }

  const allWords = text.split(" ");
  const host = beginsWithHost(allWords) ? allWords[0] : undefined;
  const words = host === undefined ? allWords : allWords.slice(1);

  const addresses = words.flatMap((word) => word.split(/[^\w.:]+/)).filter(isAddress);
  const beginsWithList = words[0]?.includes(",");
  if (new Set(addresses).size > 1 || beginsWithList) return { problem: SEVERAL_ADDRESSES };

  const clientWords = dropPrefix(words, addresses);
  if (clientWords === undefined) return { problem: UNKNOWN_PREFIX };
  const [address, identity, ...user] = clientWords;
  return { fields: { host, address, identity, user: user.join(" ") } };
}

/** Returns the words from the client's address on; undefined if that cannot be found. */
function dropPrefix(
  words: readonly string[],
  addresses: readonly string[],
): readonly string[] | undefined {
  const start = words.slice(0, -WORDS_AFTER_ADDRESS).findIndex((word) => addresses.includes(word));
  if (start >= 0) return words.slice(start);

  // The client may have a name in place of an IP address. That is only recognised if it comes first.
  const [, identity] = words;
  const hasNoPrefix = words.length <= 1 + WORDS_AFTER_ADDRESS || identity === "-";
  return hasNoPrefix ? words : undefined;
}

/** A host is followed by an IP address, or it has a port and is not followed by the usual identity "-". */
function beginsWithHost([first = "", second = ""]: readonly string[]): boolean {
  if (isIP(first) !== 0 || first.includes(",")) return false;
  return isIP(second) !== 0 || (PORT.test(first) && second !== "-");
}

function isAddress(word: string): boolean {
  return isIP(word) !== 0 || isIP(word.replace(PORT, "")) !== 0;
}
