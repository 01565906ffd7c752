/** Pages of lists that can shrink between two reads. */

/** Returns the offset of the page to show: `offset`, or that of the last page if the list has become too short. */
export function pageStart(offset: number, total: number, pageSize: number): number {
  return offset < total ? offset : Math.max(0, Math.ceil(total / pageSize) - 1) * pageSize;
}

/** Returns one page of a list, and the offset of the next page if there is one. */
export function pageOf<Row>(
  all: readonly Row[],
  offset: number,
  pageSize: number,
): { readonly rows: Row[]; readonly next: number | undefined } {
  const start = pageStart(offset, all.length, pageSize);
  const end = start + pageSize;
  return { rows: all.slice(start, end), next: end < all.length ? end : undefined };
}
