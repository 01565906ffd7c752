/**
 * Concatenates ES modules that tsc has written. Each module keeps its code, inside a function of its own. A bundler
 * would put all modules into one scope, and so rename classes and functions that appear in stack traces.
 */
import { posix } from 'node:path';

export interface Module {
  /** The file, relative to the package's dist/. */
  readonly path: string;
  readonly imports: readonly Import[];
  /** The local name of each export. */
  readonly exports: ReadonlyMap<string, string>;
  /** The code without `import` and `export`. */
  readonly body: string;
}

interface Import {
  /** A package, or a file in the form `/client/index.js`. */
  readonly source: string;
  readonly name: string;
  readonly local: string;
}

const NAME_LIST = /^(import|export) \{(.*)\} from '(.*)';\n/gm;
const EXPORTED_DECLARATION = /^export ((?:async )?(?:function\*?|class|const) ([\w$]+))/gm;
const DYNAMIC_SPECIFIER = /(?<=\bimport\()'(\.[^']*)'/g;

/** Throws for a form of `import` or `export` that this file does not support, such as `export let`. */
export function parseModule(path: string, code: string): Module {
  const imports: Import[] = [];
  const exports = new Map<string, string>();
  for (const [, keyword, list = '', specifier = ''] of code.matchAll(NAME_LIST)) {
    const source = specifier.startsWith('.') ? resolve(path, specifier) : specifier;
    for (const [, name = '', alias = name] of list.matchAll(/([\w$]+)(?: as ([\w$]+))?/g)) {
      // A re-export declares no name in its module, so its local name must not collide with one.
      const local = keyword === 'export' ? `${identifierOf(path)}$${alias}` : alias;
      imports.push({ source, name, local });
      if (keyword === 'export') exports.set(alias, local);
    }
  }
  for (const [, , name = ''] of code.matchAll(EXPORTED_DECLARATION)) exports.set(name, name);
  const body = code
    .replaceAll(NAME_LIST, '')
    .replaceAll(EXPORTED_DECLARATION, '$1')
    .replace(/^export \{\};$/m, '');
  const unsupported = /^(?:import|export) .*/m.exec(body);
  if (unsupported !== null) throw new Error(`${path} cannot be concatenated, because it has: ${unsupported[0]}`);
  return { path, imports, exports, body };
}

/**
 * Returns the code of the file `bundle`, which exports one object per module.
 *
 * @param modules Each module comes after the modules that it imports.
 * @param bundleOf The bundle of each concatenated module, including those of other bundles.
 */
export function concatenate(bundle: string, modules: readonly Module[], bundleOf: ReadonlyMap<string, string>): string {
  // Imports from other files stay live bindings, so that a test can still replace a function of Node.js.
  const outerImports = new Map<string, string>();
  const addOuterImport = ({ source, name, local }: Import): void => {
    const specifier = source.startsWith('/') ? specifierOf(bundle, source.slice(1)) : source;
    const statement = `import { ${name} as ${local} } from '${specifier}';`;
    const hidesGlobal = local in globalThis && source !== 'node:buffer';
    const hidesImport = outerImports.has(local) && outerImports.get(local) !== statement;
    if (hidesGlobal || hidesImport)
      throw new Error(`${local} would have two meanings in ${bundle}: import it from ${source} under another name`);
    outerImports.set(local, statement);
  };
  const parts: string[] = [];
  for (const { path, imports, exports, body } of modules) {
    parts.push(`// ${path}`, `export const ${identifierOf(path)} = (() => {`);
    for (const imported of imports) {
      const file = imported.source.slice(1);
      const owner = bundleOf.get(file);
      if (owner === undefined) {
        addOuterImport(imported);
        continue;
      }
      const object = identifierOf(file);
      if (owner !== bundle) addOuterImport({ source: `/${owner}`, name: object, local: object });
      parts.push(`const ${imported.local} = ${object}.${imported.name};`);
    }
    const rebase = (_: string, specifier: string): string =>
      `'${specifierOf(bundle, resolve(path, specifier).slice(1))}'`;
    const properties = [...exports].map(([name, local]) => (name === local ? name : `${name}: ${local}`));
    parts.push(body.replaceAll(DYNAMIC_SPECIFIER, rebase).trim(), `return { ${properties.join(', ')} };`, '})();');
  }
  return `${[...outerImports.values(), ...parts].join('\n')}\n`;
}

/** Returns the code of a file that takes the place of `module`, and gets its exports from `bundle`. */
export function forwardingCode({ path, exports }: Module, bundle: string): string {
  const object = identifierOf(path);
  return (
    `import { ${object} } from '${specifierOf(path, bundle)}';\n` +
    `export const { ${[...exports.keys()].join(', ')} } = ${object};\n`
  );
}

/** Returns the specifier with which `importer` imports `module`. Both paths are relative to the package's dist/. */
export function specifierOf(importer: string, module: string): string {
  return posix.relative(posix.dirname(importer), module).replace(/^(?!\.)/, './');
}

function resolve(importer: string, specifier: string): string {
  return posix.join('/', posix.dirname(importer), specifier);
}

function identifierOf(path: string): string {
  return path.replace(/\.js$/, '').replaceAll('/', '$').replaceAll('-', '_');
}
