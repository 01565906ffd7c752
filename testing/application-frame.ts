import { propertyOf } from '../client/core/quorate-error.ts';

/**
 * Returns the first frame of the application in a stack trace, such as `at pay (/app/pay.js:3:7)`, or else the first frame
 * of a library. Frames of Node.js and of built-in functions, which have no line number, never count.
 */
export function applicationFrame(stack: string): string | undefined {
  const frames = stack.split('\n').filter((line) => /^\s+at .*:\d+\)?$/.test(line) && !/\bnode:/.test(line));
  return (frames.find((line) => !line.includes('node_modules')) ?? frames[0])?.trim();
}

/** Identifies an error by the place in the application that threw it. Messages differ in names and numbers. */
export function signatureOf(error: unknown): string {
  const stack = propertyOf(error, 'stack');
  if (typeof stack !== 'string') return String(error).replaceAll(/\d+/g, '');
  return [propertyOf(error, 'name'), propertyOf(error, 'code'), applicationFrame(stack)].map(String).join();
}
