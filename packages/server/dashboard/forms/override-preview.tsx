// Shows, before a change is saved, which layers of the key it replaces, and which the key keeps beside it.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { canonicalKey, isDayOnly, isPlanOnly, unmarkExact } from "tidegate/internal/options";
import type { Explanation } from "../../src/node/reports/explanation-resources.ts";
import type { OverrideEntry } from "../../src/node/resources.ts";
import { watchFields } from "../components/form-events.ts";
import { withLocalTimes } from "../format.ts";
import { useService } from "../service.ts";
import { SLOW_POLL_MS, useResource } from "../use-resource.ts";
import { readReach } from "./override-fields.tsx";

export type LayerSort = "block" | "lift" | "limits" | "plan" | "day";

/** What the fields of a form do to the layers of a key. */
export interface LayerChange {
  /** The layers that it sets. A removal sets none. */
  sorts: readonly LayerSort[];
  isTemporary?: boolean;
  /** The id of the change whose layer it edits or removes. */
  change?: string | undefined;
}

interface OverridePreviewProps {
  policy: string;
  /** The key or pattern. It must not be empty. */
  value: string;
  readChange: (fields: FormData) => LayerChange;
}

export function OverridePreview({ policy, value: key, readChange }: OverridePreviewProps) {
  const { refreshKey } = useService();
  const path = `explain?${new URLSearchParams({ policy, key })}`;
  const { data } = useResource<Explanation>(path, { refreshKey, intervalMs: SLOW_POLL_MS });
  const element = useRef<HTMLDivElement>(null);
  const [text, setText] = useState("");

  useLayoutEffect(() => {
    const form = element.current?.closest("form");
    if (!form || data === undefined) return undefined;

    const update = () => {
      const fields = new FormData(form);
      // The service shows a credential as its hash.
      const shownKey = unmarkExact(key) === key ? readReach(fields, data.key) : key;
      setText(describeOutcome(data, shownKey, readChange(fields)));
    };
    update();
    return watchFields(form, update);
  }, [data, readChange]);

  return (
    <div ref={element} class="notice warn" hidden={!text}>
      {withLocalTimes(text)}
    </div>
  );
}

function describeOutcome({ layers = [] }: Explanation, key: string, change: LayerChange): string {
  const replaced = findReplaced(layers, key, change);
  const kept = layers.filter((layer) => !replaced.includes(layer));
  const list = (listed: OverrideEntry[]) =>
    listed
      .map((layer) => `“${layer.summary}”${isOfKey(layer, key) ? "" : ` of ${layer.key}`}`)
      .join(" and ");

  const own = kept.filter((layer) => isOfKey(layer, key));
  const ofPatterns = kept.filter((layer) => !own.includes(layer));
  const sentences = [
    replaced.length > 0 &&
      `This ${change.sorts.length > 0 ? "replaces" : "removes"} ${list(replaced)}.`,
    own.length > 0 && `The key keeps ${list(own)}.`,
    ofPatterns.length > 0 && `It also matches ${list(ofPatterns)}.`,
    kept.length > 0 && change.sorts.includes("block") && "The block applies first, until it ends.",
  ];
  return sentences.filter(Boolean).join(" ");
}

/** Returns the named layer, and those with the role of a new one. A layer without an origin stays in the file. */
export function findReplaced(
  layers: readonly OverrideEntry[],
  key: string,
  { sorts, isTemporary, change }: LayerChange,
): OverrideEntry[] {
  const changed = layers.filter((layer) => layer.origin && isOfKey(layer, key));
  const named = changed.filter(({ origin }) => origin?.id === change);

  const rivals = sorts.flatMap((sort) => {
    const hasRole = (layer: OverrideEntry) =>
      sortOf(layer) === sort && (sort === "block" || (layer.until !== undefined) === isTemporary);
    return named.find(hasRole) ?? changed.find(hasRole) ?? [];
  });
  return [...new Set([...named, ...rivals])];
}

export function isOfKey(layer: OverrideEntry, key: string): boolean {
  return canonicalKey(layer.key) === canonicalKey(key);
}

export function sortOf(layer: Omit<OverrideEntry, "summary">): LayerSort {
  if (layer.blocked) return "block";
  if (layer.blocked === false) return "lift";
  if (isDayOnly(layer)) return "day";
  return isPlanOnly(layer) ? "plan" : "limits";
}
