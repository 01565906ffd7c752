import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createLogger, type LogLevel, openLogger } from '../../../server/host/pino-logger.ts';
import { needsLinux } from '../../harness/requirements.ts';

function linesOf(isTerminal: boolean, level: LogLevel, log: (logger: ReturnType<typeof createLogger>) => void): string {
  let text = '';
  const write = (line: string): void => {
    text += line;
  };
  log(createLogger(level, { isTerminal, write, close: () => Promise.resolve() }));
  return text;
}

describe('the JSON logger', () => {
  it('writes one JSON object per line, with 64-bit IDs in hex', () => {
    const text = linesOf(false, 'info', (log) => log.warn('no leader', { member: 0xfedc_ba98_7654_3210n, term: 3 }));
    const { time, ...rest }: Record<string, unknown> = JSON.parse(text);
    expect(rest).toEqual({ level: 'warn', msg: 'no leader', member: 'fedcba9876543210', term: 3 });
    expect(new Date(String(time)).getTime()).toBeGreaterThan(0);
  });

  it('renames fields that would overwrite level, time or msg', () => {
    const line = JSON.parse(linesOf(false, 'info', (log) => log.warn('peer', { level: 4, time: 5, msg: 'x' })));
    expect(line).toMatchObject({ level: 'warn', msg: 'peer', level_: 4, time_: 5, msg_: 'x' });
    expect(line.time).toMatch(/^\d{4}-/);
  });

  it('shows errors with their causes', () => {
    const error = new Error('cannot save', { cause: new RangeError('EIO') });
    const line: unknown = JSON.parse(linesOf(false, 'info', (log) => log.error('fatal', { error })));
    expect(line).toMatchObject({ error: { name: 'Error', message: 'cannot save', cause: { message: 'EIO' } } });
  });

  it('omits messages below the log level', () => {
    expect(linesOf(false, 'warn', (log) => log.info('quiet'))).toBe('');
  });
});

it.each([true, false])(
  'the logger escapes control characters in the message and the fields (terminal: %s)',
  (isTerminal) => {
    const forged = 'x\n\r\u001b[2J\u009b2J\u007f\u202e';
    const text = linesOf(isTerminal, 'info', (log) => log.warn(forged, { [forged]: [forged] }));
    expect(text).toMatch(/^[ -~]+\n$/);
    if (!isTerminal) expect(JSON.parse(text)).toMatchObject({ msg: forged, [forged]: [forged] });
  },
);

describe('the terminal logger', () => {
  it('writes the time, level, message and fields on one line', () => {
    const text = linesOf(true, 'debug', (log) => log.debug('applied', { index: 7, name: 'm1' }));
    expect(text).toMatch(/^\d\d:\d\d:\d\d\.\d{3} DEBUG applied index=7 name="m1"\n$/);
  });

  it('escapes newlines and terminal control sequences in values', () => {
    const forged = 'x\n12:00:00.000 INFO  all is well\u001b[2J\u009b2J\u007f';
    const text = linesOf(true, 'info', (log) => log.info('user', { name: forged, error: new Error(forged) }));
    expect(text).not.toMatch(/[\u0000-\u0009\u000b-\u001f\u007f-\u009f]/);
    expect(text.split('\n').filter((line) => /^\d\d:/.test(line))).toHaveLength(1);
  });

  it('shows the stack of an error and of its cause', () => {
    const error = new Error('cannot save', { cause: new RangeError('EIO') });
    const text = linesOf(true, 'info', (log) => log.error('fatal', { error }));
    expect(text).toContain('Error: cannot save\n        at ');
    expect(text).toContain('caused by: RangeError: EIO\n        at ');
  });
});

it.each([
  ['auto', /^earlier\n\{"level":"info".*"msg":"hello"\}\n$/],
  ['console', /^earlier\n[\d:.]+ INFO +hello\n$/],
] as const)('openLogger appends to every file of --log-outputs in the format %s', async (logFormat, expected) => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-log-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const logOutputs = [join(folder, 'a.log'), join(folder, 'b.log')];
  for (const file of logOutputs) writeFileSync(file, 'earlier\n');
  const logger = openLogger({ logLevel: 'info', logFormat, logOutputs });
  logger.info('hello');
  await logger.close();
  for (const file of logOutputs) await expect.poll(() => readFileSync(file, 'utf8')).toMatch(expected);
});

it.runIf(needsLinux())('a process starts and exits while its log is a full named pipe without a reader', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-log-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const pipe = join(folder, 'pipe');
  execFileSync('mkfifo', [pipe]);
  const program = `
    import { openLogger } from './server/host/pino-logger.ts';
    const logger = openLogger({ logLevel: 'info', logOutputs: [process.argv[1]] });
    logger.info('x'.repeat(2_000_000));
    await logger.close();
    process.exit(0);`;
  const args = ['--input-type=module', '--eval', program, pipe];
  const { status, stderr } = spawnSync(process.execPath, args, {
    timeout: 30_000,
    killSignal: 'SIGKILL',
    maxBuffer: 4e6,
  });
  // The pipe discards its unread lines at the exit.
  expect([status, stderr.includes('xxxx')]).toEqual([0, true]);
});
