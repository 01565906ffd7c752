/** A TypeDoc plugin that names each module as programs import it, such as `quorate/fence`, instead of by its file. */
import { readFileSync } from 'node:fs';
import { Converter } from 'typedoc';

const manifest = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'));

/** @param {import('typedoc').Application} app */
export function load(app) {
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
    for (const [subpath, conditions] of Object.entries(manifest.exports)) {
      const fileName = conditions?.['quorate-source']?.replace(/^\.\/|(\/index)?\.ts$/g, '');
      const module = project.children.find(({ name }) => name === fileName);
      if (module !== undefined) module.name = manifest.name + subpath.slice(1);
    }
  });
  // TypeDoc reports types that are used but not exported for only one package.
  app.converter.on(Converter.EVENT_END, ({ project }) => {
    project.packageName = '@quorate/client';
  });
}
