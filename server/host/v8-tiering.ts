/**
 * Makes V8 optimize hot functions sooner. A member does little work per message, so with V8's default threshold its
 * code stays in the interpreter for minutes. Tens of thousands of writes after a start or an election would each cost
 * up to 50 % more.
 */
import { setFlagsFromString } from 'node:v8';

/** Lowers the number of calls after which V8 optimizes a function from 3,000 to 200, for the whole process. */
export function optimizeEarly(): void {
  setFlagsFromString('--invocation-count-for-turbofan=200');
}
