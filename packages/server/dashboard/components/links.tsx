// Keys and policies as text and as links.

import { linkTo } from "../routes.ts";

/** Strangers choose the keys, so invisible characters are shown as escapes. */
export function Key({ value }: { value: string }) {
  const visible = value.replace(
    /[\p{C}\u2028\u2029]|^\s|\s$/gu,
    (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`,
  );

  return (
    <bdi class="key" title={visible}>
      {visible}
    </bdi>
  );
}

interface KeyLinkProps {
  policy: string;
  value: string;
  /** By default, the link keeps the time range of the current page. */
  range?: Record<string, string> | undefined;
}

export function KeyLink({ policy, value, range }: KeyLinkProps) {
  return (
    <a class="cut" href={linkTo("key", { policy, key: value }, range)}>
      <Key value={value} />
    </a>
  );
}

export const PolicyLink = ({ name }: { name: string }) => (
  <a href={linkTo("policy", { name })}>{name}</a>
);
