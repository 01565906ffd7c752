/** Parses the values of flags and environment variables, in the syntax of etcd and etcdctl. */

const UNITS_MS: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

/** Parses a boolean with the spellings that etcdctl accepts. Returns undefined for any other text. */
export function parseBoolean(text = ''): boolean | undefined {
  if (/^(1|t|T|true|True|TRUE)$/.test(text)) return true;
  return /^(0|f|F|false|False|FALSE)$/.test(text) ? false : undefined;
}

/** Parses a duration such as `1h30m` into milliseconds, or returns undefined. `allowsDays` adds the unit `d`, which etcd lacks. */
export function parseDuration(text: string, { allowsDays = false } = {}): number | undefined {
  if (!/^(\d+(\.\d+)?(ns|us|µs|ms|s|m|h|d))+$/.test(text) || (!allowsDays && text.includes('d'))) return undefined;
  let total = 0;
  for (const [, count, unit = ''] of text.matchAll(/([\d.]+)([a-zµ]+)/g))
    total += Number(count) * (UNITS_MS[unit] ?? 0);
  // Round away floating-point error, such as 1.0000000000000002.
  return Number(total.toFixed(6));
}
