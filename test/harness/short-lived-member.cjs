/**
 * Preloaded into members that live for only a few seconds, and so spend much of their CPU time in V8's compilers. It
 * loads the bundle from a code cache that is written after the startup.
 */
const { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } = require('node:fs');
const { createRequire } = require('node:module');
const path = require('node:path');
const v8 = require('node:v8');
const { Script } = require('node:vm');
const { crc32 } = require('node:zlib');

const CACHE_FOLDER = path.join(__dirname, '../../node_modules/.cache/quorate/code');
/** A code cache holds only the functions that have run, so the first member writes it after its startup. */
const WARM_UP_MS = 3_000;

// Disables server/host/v8-tiering.ts, which pays off only after thousands of requests. V8 would also reject a cache
// that was written under changed flags.
v8.setFlagsFromString = () => undefined;

require.extensions['.cjs'] = (module, file) =>
  file === process.argv[1] ? runBundle(module, file) : require.extensions['.js'](module, file);

function runBundle(module, file) {
  const bytes = readFileSync(file);
  // V8 compares only the length of the source, so the file name must identify the content.
  const cache = path.join(CACHE_FOLDER, `${process.version}-${crc32(bytes)}`);
  const cachedData = existsSync(cache) ? readFileSync(cache) : undefined;
  // Cached code cannot use `import()`, so this module imports packages on its behalf.
  const code = bytes.toString().replace(/^#!/, '//').replaceAll('await import(', 'await importPackage(');
  const wrapped = `(function (exports, require, module, __filename, __dirname, importPackage) {${code}\n})`;
  const script = new Script(wrapped, { filename: file, cachedData });
  if (cachedData === undefined) setTimeout(saveCache, WARM_UP_MS, script, cache).unref();
  script.runInThisContext()(
    module.exports,
    createRequire(file),
    module,
    file,
    path.dirname(file),
    (name) => import(name),
  );
}

/** Writes the cache atomically, because other members may be starting. */
function saveCache(script, cache) {
  mkdirSync(CACHE_FOLDER, { recursive: true });
  writeFileSync(`${cache}.${process.pid}`, script.createCachedData());
  renameSync(`${cache}.${process.pid}`, cache);
}
