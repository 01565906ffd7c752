/** Parses and runs one command, and returns its exit code. Host provides the arguments, environment and stdio. */
import {
  checkArguments,
  type CommandLine,
  guessCommandLine,
  parsedOptions,
  readCommandLine,
  unknownCommand,
} from './arguments/command-line.ts';
import { delay } from './commands/delay.ts';
import { commandHelp, groupHelp, overview } from './arguments/help.ts';
import type { Call, Command } from './commands/command.ts';
import { complete } from './completion.ts';
import type { Cluster } from './inspect/cluster.ts';
import { type Exit, exitCodes } from './core/exit.ts';
import { Failure, toFailure, usageError } from './core/failure.ts';
import type { Host } from './core/host.ts';
import { type Format, formats, Output } from './output/output.ts';
import { oneLine } from '../common/control-characters.ts';
import { jsonText } from './output/text.ts';
import { contextsFile, readContexts } from './settings/contexts.ts';
import { settingsFrom } from './settings/settings.ts';
import { commands, groups } from './spec/commands.ts';
import type { CommandSpec } from './spec/spec.ts';

export async function run(host: Host): Promise<number> {
  if (host.args[0] === '__complete') {
    await complete(host, commands);
    return exitCodes.done;
  }
  try {
    const exit = await perform(host, readCommandLine(host.args, commands));
    return typeof exit === 'number' ? exit : exitCodes[exit];
  } catch (error) {
    const failure = toFailure(error);
    host.printError(isJsonOutput(host) ? jsonOf(failure) : formatFailure(failure));
    return exitCodes[failure.exit];
  }
}

async function perform(host: Host, line: CommandLine): Promise<Exit | number> {
  const { command, words, values } = line;
  if (words[0] === 'help') return explain(host, words.slice(1));
  if (values.get('help') === true && command !== undefined && line.args.length > 0) {
    // In `put KEY "$VALUE"`, the value may be `-h`. The script must not take the help for a successful write.
    await explain(host, words);
    throw usageError(
      `${command.name} was not run, because of --help`,
      'put -- before arguments that start with a dash',
    );
  }
  if (values.get('help') === true || words.length === 0) return explain(host, words);
  if (command === undefined) {
    const help = words.length === 1 ? groupHelp(words[0] ?? '', commands) : undefined;
    if (help === undefined) throw unknownCommand(words, commands);
    host.printError(`${help}\n`);
    return 'usage';
  }
  checkArguments(line, command);
  return execute(host, line, command);
}

async function explain(host: Host, words: readonly string[]): Promise<Exit> {
  if (words.length === 0) {
    await host.print(`${overview(groups)}\n`);
    return 'done';
  }
  const { command } = guessCommandLine(words, commands);
  const help = command === undefined ? groupHelp(words[0] ?? '', commands) : commandHelp(command);
  if (help === undefined) throw unknownCommand(words, commands);
  await host.print(`${help}\n`);
  return 'done';
}

async function execute(host: Host, line: CommandLine, spec: CommandSpec): Promise<Exit | number> {
  const { environment } = host;
  const opts = parsedOptions(line);
  const contexts = await readContexts(contextsFile(environment), (text) =>
    host.printError(`quoratectl: ${oneLine(text)}\n`),
  );
  const makesContexts = spec.name.startsWith('context ') && spec.name !== 'context show';
  const settings = settingsFrom({ opts, environment, contexts, makesContexts });
  const format = formatFrom(settings.get('output')?.value);
  const hasColors = host.isTerminal && !opts.has('no-color') && (environment['NO_COLOR'] ?? '') === '';
  const ending = new AbortController();
  const interrupted = (name: string): void => ending.abort(new Failure('interrupted', `interrupted by ${name}`));
  const forget = spec.takesSignals === true ? undefined : host.onSignal(['SIGINT', 'SIGTERM'], interrupted);
  const namespace = spec.isNamespaced === true ? opts.text('namespace') : undefined;
  let opened: Promise<Cluster> | undefined;
  const cluster = (): Promise<Cluster> => {
    opened ??= import('./inspect/cluster.ts').then((module) =>
      module.Cluster.open(settings, host, ending.signal, namespace),
    );
    return opened;
  };
  const output = new Output(host, format, hasColors);
  const call: Call = { args: line.args, rest: line.rest, opts, settings, output, host, signal: ending.signal, cluster };
  try {
    const command = await spec.load();
    return await (spec.isRepeatable === true ? repeated(command, call) : runOnce(command, call));
  } catch (error) {
    throw ending.signal.aborted ? ending.signal.reason : error;
  } finally {
    forget?.();
    await opened?.then((made) => made.close()).catch(() => undefined);
  }
}

async function runOnce(command: Command, call: Call): Promise<Exit | number> {
  const result = await command(call);
  if (typeof result !== 'object') return result;
  await call.output.show(result);
  return result.exit ?? 'done';
}

/** Runs the command once, or with `--watch` repeatedly until interrupted. Only usage errors end the repetition. */
async function repeated(command: Command, call: Call): Promise<Exit | number> {
  const { opts, output, signal } = call;
  const pauseMs = opts.duration('watch', 100);
  if (pauseMs === undefined) return runOnce(command, call);
  for (;;) {
    await output.clear();
    await runOnce(command, call).catch((error: unknown) => {
      const failure = toFailure(error);
      if (failure.exit === 'usage' || signal.aborted) throw error;
      output.note(failure.message);
    });
    await delay(pauseMs, signal);
  }
}

function formatFrom(text = 'table'): Format {
  // `simple` is etcdctl's name for the human-readable format.
  const format = text === 'simple' ? 'table' : formats.find((known) => known === text);
  if (format !== undefined) return format;
  throw usageError(`unknown output format ${JSON.stringify(text)}`, formats.join(', '));
}

/** Whether errors are printed as JSON. It does not use the settings, because loading them may be what failed. */
function isJsonOutput({ args, environment }: Host): boolean {
  const format = guessCommandLine(args, commands).values.get('output') ?? environment['QUORATE_OUTPUT'];
  return format === 'json' || format === 'jsonl';
}

function formatFailure({ message, hint }: Failure): string {
  return `quoratectl: ${oneLine(message)}${hint === undefined ? '' : `\n  ${oneLine(hint)}`}\n`;
}

function jsonOf({ message, hint, code, outcome, exit }: Failure): string {
  return `${jsonText({ error: { code, message, hint, outcome, exitCode: exitCodes[exit] } })}\n`;
}
