/**
 * Returns the first frame of the application in a stack trace, such as `at pay (/app/pay.js:3:7)`, or else the first frame
 * of a library. Frames of Node.js and of built-in functions, which have no line number, never count.
 */
export function applicationFrame(stack: string): string | undefined {
  const frames = stack.split('\n').filter((line) => /^\s+at .*:\d+\)?$/.test(line) && !/\bnode:/.test(line));
  return (frames.find((line) => !line.includes('node_modules')) ?? frames[0])?.trim();
}
