/**
 * Makes V8 optimize hot functions sooner. A member does little work per message, so with V8's default threshold its
 * code stays in the interpreter for minutes. Tens of thousands of writes after a start or an election would each cost
 * up to 50 % more.
 */
import { setFlagsFromString } from 'node:v8';

/**
 * The V8 flag by Node.js major version. Node.js 20 counts executed bytecode (default 67,584), later versions count
 * calls (3,000).
 */
const FLAGS: Readonly<Record<string, string>> = {
  20: '--interrupt-budget=4000',
  22: '--invocation-count-for-turbofan=200',
  24: '--invocation-count-for-turbofan=200',
  26: '--invocation-count-for-turbofan=200',
};

/** Sets the flag for the whole process. Does nothing on unlisted Node.js versions. */
export function optimizeEarly(release = process.versions.node): void {
  const flag = FLAGS[release.split('.')[0] ?? ''];
  // V8 only prints a warning for an unknown flag.
  if (flag !== undefined) setFlagsFromString(flag);
}
