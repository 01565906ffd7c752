/** Parses and formats durations such as `90s` and `1h30m`. */
const units: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** Returns milliseconds, or undefined if the text is not a duration. */
export function parseDuration(text: string): number | undefined {
  if (!/^(\d+(\.\d+)?(ms|s|m|h|d))+$/.test(text)) return undefined;
  let sum = 0;
  for (const [, count, unit = ''] of text.matchAll(/([\d.]+)(ms|[smhd])/g)) sum += Number(count) * (units[unit] ?? 0);
  return sum;
}

/** Formats with at most two units, dropping the second for large values: `850ms`, `12s`, `3m20s`, `15m`, `2d4h`. */
export function formatDuration(ms: number): string {
  if (ms < 10 && !Number.isInteger(ms)) return `${ms.toFixed(1)}ms`;
  if (ms < 1_000) return `${Math.round(ms)}ms`;
  const seconds = Math.floor(ms / 1_000);
  const [days, hours, minutes] = [Math.floor(seconds / 86_400), Math.floor(seconds / 3_600), Math.floor(seconds / 60)];
  if (days > 0) return days < 10 ? joined(days, 'd', hours % 24, 'h') : `${days}d`;
  if (hours > 0) return hours < 10 ? joined(hours, 'h', minutes % 60, 'm') : `${hours}h`;
  if (minutes > 0) return minutes < 10 ? joined(minutes, 'm', seconds % 60, 's') : `${minutes}m`;
  return `${seconds}s`;
}

function joined(count: number, unit: string, rest: number, smaller: string): string {
  return rest === 0 ? `${count}${unit}` : `${count}${unit}${rest}${smaller}`;
}
