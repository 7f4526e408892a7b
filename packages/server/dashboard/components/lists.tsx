// Long lists, which show their first rows and more on demand. Rows has all items in the browser. useSearch() and
// SearchResults are for lists that the service filters and cuts.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { formatExact } from "../format.ts";
import { useService } from "../service.ts";
import { SLOW_POLL_MS, useResource } from "../use-resource.ts";
import { withValue } from "./form-events.ts";

const DEFAULT_ROWS = 25;
/** The service sends at most this many items at once. */
const MAX_PAGE_SIZE = 1_000;

interface RowsProps<T> {
  items: readonly T[];
  renderRow: (item: T) => ComponentChildren;
  emptyText: string;
  initialCount?: number;
}

export function Rows<T>({
  items,
  renderRow,
  emptyText,
  initialCount = DEFAULT_ROWS,
}: RowsProps<T>) {
  const [visibleCount, setVisibleCount] = useState(initialCount);
  if (items.length === 0) return <p class="empty">{emptyText}</p>;

  const hiddenCount = items.length - visibleCount;
  return (
    <>
      <ul class="rows">{items.slice(0, visibleCount).map(renderRow)}</ul>
      {hiddenCount > 0 && (
        <ShowMore hiddenCount={hiddenCount} onClick={() => setVisibleCount(2 * visibleCount)} />
      )}
    </>
  );
}

/** Polls the first items of the list at `path` that match `text` and the further query `parameters`. */
export function useSearch<Page>(path: string, parameters: object = {}) {
  const { refreshKey } = useService();
  const [text, setText] = useState("");
  const [pageSize, setPageSize] = useState(DEFAULT_ROWS);

  const query = new URLSearchParams({ ...parameters, search: text, limit: String(pageSize) });
  const { data, problem } = useResource<Page>(`${path}?${query}`, {
    refreshKey,
    intervalMs: SLOW_POLL_MS,
  });
  const loadMore = () => setPageSize(Math.min(2 * pageSize, MAX_PAGE_SIZE));

  return { data, problem, text, setText, loadMore };
}

interface SearchResultsProps {
  rows: readonly ComponentChildren[];
  /** The number of matches, including those that the service has not sent. */
  total: number;
  emptyText: string;
  onMore: () => void;
}

export function SearchResults({ rows, total, emptyText, onMore }: SearchResultsProps) {
  if (rows.length === 0) return <p class="empty">{emptyText}</p>;

  const hiddenCount = total - rows.length;
  const footer =
    rows.length < MAX_PAGE_SIZE ? (
      <ShowMore hiddenCount={hiddenCount} onClick={onMore} />
    ) : (
      <p class="empty">Filter to find the other {formatExact(hiddenCount)}.</p>
    );

  return (
    <>
      <ul class="rows">{rows}</ul>
      {hiddenCount > 0 && footer}
    </>
  );
}

function ShowMore({ hiddenCount, onClick }: { hiddenCount: number; onClick: () => void }) {
  return (
    <button type="button" class="more" onClick={onClick}>
      Show more ({formatExact(hiddenCount)} left)
    </button>
  );
}

interface FilterFieldProps {
  label: string;
  value: string;
  onInput: (value: string) => void;
}

export function FilterField({ label, value, onInput }: FilterFieldProps) {
  return (
    <input
      type="search"
      class="filter"
      aria-label={label}
      placeholder={label}
      value={value}
      onInput={withValue(onInput)}
    />
  );
}
