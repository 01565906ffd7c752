/** Converts between 64-bit protobuf integers and JavaScript numbers. */

/** Converts exactly or throws RangeError. For values that members wrote, where an unsafe integer means corruption. */
export function safeInteger(value: bigint): number {
  const number = Number(value);
  if (!Number.isSafeInteger(number)) throw new RangeError(`${value} is not a safe integer`);
  return number;
}

/** Clamps to the safe integer range. Use it for values from clients, where a larger value just means "unbounded". */
export function clampedInteger(value: bigint): number {
  const number = Number(value);
  if (number > Number.MAX_SAFE_INTEGER) return Number.MAX_SAFE_INTEGER;
  return number < Number.MIN_SAFE_INTEGER ? Number.MIN_SAFE_INTEGER : number;
}

/** Durations are unsigned on the wire, and a negative one would fail the whole response. */
export function wholeMs(ms: number): bigint {
  return BigInt(Math.max(0, Math.floor(ms)));
}
