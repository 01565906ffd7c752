/**
 * Returns whether the output of `quoratectl status` or `doctor` has critical findings, and all of them are about latency.
 * On a busy machine, those commands correctly exit with 1 for that reason, which must not fail a test of something else.
 */
export function isCriticalOnlyForLatency(output: string): boolean {
  const critical = output.match(/^critical: .*/gm) ?? [];
  const latency = /^critical: the (disk of \S+ (is|looks) slow|event loop of \S+ is repeatedly blocked)/;
  return critical.length > 0 && critical.every((line) => latency.test(line));
}
