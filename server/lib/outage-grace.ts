export const OUTAGE_GRACE_MS_MAX = 86_400_000;

export interface OutageGrace {
  readonly outageGraceMs?: number | undefined;
}

/** Returns the outage grace as a property to spread. An ordinary lease has none, so its record lacks the field. */
export function outageGraceOf({ outageGraceMs = 0 }: OutageGrace): { readonly outageGraceMs: number } | undefined {
  return outageGraceMs === 0 ? undefined : { outageGraceMs };
}
