/** Formats with at most two units, dropping the second for large values: `850ms`, `12s`, `3m20s`, `15m`, `2d4h`. */
export function formatDuration(ms: number): string {
  if (ms < 10 && !Number.isInteger(ms)) return `${ms.toFixed(1)}ms`;
  if (ms < 1_000) return `${Math.round(ms)}ms`;
  const seconds = Math.floor(ms / 1_000);
  const days = Math.floor(seconds / 86_400);
  const hours = Math.floor(seconds / 3_600);
  const minutes = Math.floor(seconds / 60);
  if (days > 0) return days < 10 ? joined(days, 'd', hours % 24, 'h') : `${days}d`;
  if (hours > 0) return hours < 10 ? joined(hours, 'h', minutes % 60, 'm') : `${hours}h`;
  if (minutes > 0) return minutes < 10 ? joined(minutes, 'm', seconds % 60, 's') : `${minutes}m`;
  return `${seconds}s`;
}

function joined(count: number, unit: string, rest: number, smaller: string): string {
  return rest === 0 ? `${count}${unit}` : `${count}${unit}${rest}${smaller}`;
}
