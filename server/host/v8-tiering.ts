/**
 * Makes V8 optimize hot functions sooner. A member does little work per message, so with V8's default threshold its
 * code stays in the interpreter for minutes. Tens of thousands of writes after a start or an election would each cost
 * up to 50 % more.
 */
import { setFlagsFromString } from 'node:v8';

/**
 * The V8 flag that lowers the threshold for optimizing a function, by Node.js major version. Node.js 20 counts executed
 * bytecode (default 67,584), and later versions count calls (default 3,000).
 */
const FLAGS: Readonly<Record<string, string>> = {
  20: '--interrupt-budget=4000',
  22: '--invocation-count-for-turbofan=200',
  24: '--invocation-count-for-turbofan=200',
  26: '--invocation-count-for-turbofan=200',
};

/** Sets the V8 flag for the whole process. Does nothing on a Node.js version that FLAGS does not list. */
export function optimizeEarly(release = process.versions.node): void {
  const flag = FLAGS[release.split('.')[0] ?? ''];
  // This is safe even if V8 does not know the flag: it then only prints a warning.
  if (flag !== undefined) setFlagsFromString(flag);
}
