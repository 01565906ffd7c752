/** Identifies a place in the application's code by its call stack, so that a shared helper is one place per caller. */
import { relative } from 'node:path';
import { fileURLToPath } from 'node:url';

export interface Place {
  /** Equal if the frames of the application are equal. */
  readonly id: string;
  /** Distinguishes the calls that a library makes for one call of the application. Empty for a direct call. */
  readonly librarySite?: string;
  /** The files and lines, innermost first, such as `db.js:7 < shop.js:31 < 12`. */
  readonly text: string;
  /** True if the stack has no frame of the application, so that the place may stand for many. */
  readonly isUnknown?: boolean;
  /** The SQL of a query without its values, or `connect`. */
  readonly statement?: string;
  /** True if a helper of Quorate, such as `fenced`, has called without a frame of the application. */
  readonly isInternal?: boolean;
}

type AnyFunction = (...args: never[]) => unknown;

/** How many frames are searched, and how many frames of the application identify a place. */
const DEPTH_MAX = 20;
const FRAMES_MAX = 8;
const SHOWN_FRAMES_MAX = 5;
const LIBRARY_FRAMES_MAX = 3;
const CACHED_PLACES_MAX = 10_000;

/** Formatting a stack trace applies source maps, which is slow, so it happens once per place. */
const places = new Map<string, Place>();
const root = callSites(callSites, 1)[0]
  ?.getFileName()
  ?.replace(/testing[/\\]steps[/\\][^/\\]*$/, '');

/** Returns the place from which the application has called. Without a frame of the application, a library's is the ID. */
export function currentPlace(): Place {
  const sites = callSites(currentPlace, DEPTH_MAX);
  const chosen = chooseFrames(sites);
  const inner = libraryFrames(sites);
  const [id, librarySite] = [idOf(chosen), idOf(inner)];
  const key = `${librarySite} < ${id}`;
  const known = places.get(key);
  if (known !== undefined) return known;
  const lines = String(captureStack(currentPlace, DEPTH_MAX)).split('\n');
  const isInApplication = chosen.some((site) => !isLibrary(site.getFileName() ?? ''));
  const isInternal = !isInApplication && isOwnFile(inner[0]?.getFileName() ?? '', /^client[/\\]integrations/);
  const isUnknown = !isInApplication && !isInternal;
  const shown = isInternal ? inner.slice(0, 1) : chosen;
  const texts = shown.map((site) => fileAndLine(lines[sites.indexOf(site) + 1] ?? ''));
  const place = {
    id,
    librarySite,
    text: isUnknown ? 'an unknown place' : chainOf([...new Set(texts)].slice(0, SHOWN_FRAMES_MAX)),
    isUnknown,
    isInternal,
  };
  if (places.size >= CACHED_PLACES_MAX) places.clear();
  places.set(key, place);
  return place;
}

/** Returns whether Quorate's own code has called the running function `callee`. `whenHeld` only forwards a call. */
export function isCalledByQuorate(callee: AnyFunction): boolean {
  const [caller = '', outer = ''] = callSites(callee, 2).map((site) => site.getFileName() ?? '');
  const isForwarded = isOwnFile(caller, /^client[/\\]api[/\\]when-held\./);
  return isOwnFile(isForwarded ? outer : caller);
}

function chooseFrames(sites: readonly NodeJS.CallSite[]): readonly NodeJS.CallSite[] {
  const application: NodeJS.CallSite[] = [];
  const libraries: NodeJS.CallSite[] = [];
  for (const site of sites) {
    const file = site.getFileName() ?? 'node:';
    // The frames below a callback depend on the path that the SDK took, such as a retry.
    if (isOwnFile(file) && application.length > 0) break;
    if (isOwnFile(file) || file.startsWith('node:')) continue;
    (isLibrary(file) ? libraries : application).push(site);
  }
  return application.length > 0 ? application.slice(0, FRAMES_MAX) : libraries.slice(0, 1);
}

/** Returns the innermost frames of the libraries, including the SDK, that the application has called. */
function libraryFrames(sites: readonly NodeJS.CallSite[]): readonly NodeJS.CallSite[] {
  const frames: NodeJS.CallSite[] = [];
  for (const site of sites) {
    const file = site.getFileName() ?? 'node:';
    if (file.startsWith('node:') || isOwnFile(file, /^testing[/\\]/)) continue;
    if (!isLibrary(file) && !isOwnFile(file)) break;
    frames.push(site);
  }
  return frames.slice(0, LIBRARY_FRAMES_MAX);
}

function idOf(frames: readonly NodeJS.CallSite[]): string {
  return frames.map((site) => `${site.getFileName()}:${site.getPosition()}`).join();
}

function isLibrary(file: string): boolean {
  return file.includes('node_modules');
}

function isOwnFile(file: string, folders: RegExp = /^(testing|client)[/\\]/): boolean {
  return root !== undefined && file.startsWith(root) && folders.test(file.slice(root.length));
}

/** Joins the frames, and omits a file that repeats the previous one. */
function chainOf(frames: readonly string[]): string {
  const fileOf = (frame = ''): string => frame.replace(/:[^:]*$/, '');
  const short = frames.map((frame, at) =>
    fileOf(frame) === fileOf(frames[at - 1]) ? frame.slice(fileOf(frame).length + 1) : frame,
  );
  return short.join(' < ');
}

function fileAndLine(frame: string): string {
  const [, file = '', line = '?'] = /^\s*at (?:async )?(?:.*? \()?(.*):(\d+):\d+\)?$/.exec(frame) ?? [];
  return `${relative(process.cwd(), file.startsWith('file:') ? fileURLToPath(file) : file)}:${line}`;
}

function callSites(callee: AnyFunction, depth: number): readonly NodeJS.CallSite[] {
  const format: unknown = Reflect.get(Error, 'prepareStackTrace');
  Reflect.set(Error, 'prepareStackTrace', (_error: Error, sites: unknown) => sites);
  const sites = captureStack(callee, depth);
  Reflect.set(Error, 'prepareStackTrace', format);
  return Array.isArray(sites) ? (sites as NodeJS.CallSite[]) : [];
}

function captureStack(callee: AnyFunction, depth: number): unknown {
  const { stackTraceLimit } = Error;
  const trace: { stack?: unknown } = {};
  Reflect.set(Error, 'stackTraceLimit', depth);
  Error.captureStackTrace(trace, callee);
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return trace.stack;
}
