/**
 * Most of what a member makes while it loads its state stays. V8 would look through all of it again and again, beside the work: with a million
 * keys that took a twelfth of the processor time. So it looks less often and in one go, which stops the process for up to 60 ms each time.
 */
import { setFlagsFromString } from 'node:v8';

/** For the whole process, until what it returns is called: nobody may wait for answers meanwhile. */
export function collectLess(): () => void {
  setFlagsFromString('--no-incremental-marking');
  // The memory may grow to four times what the last look found: V8 itself takes no larger step.
  setFlagsFromString('--heap-growing-percent=300');
  return () => {
    setFlagsFromString('--incremental-marking');
    setFlagsFromString('--heap-growing-percent=0');
  };
}
