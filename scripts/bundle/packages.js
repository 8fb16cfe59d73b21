import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync
} from 'node:fs'
import { build } from 'esbuild'
import { joinTypes } from './types.js'

const { version } = JSON.parse(readFileSync('package.json', 'utf8'))

/** Node.js' name for the address of a module, which CommonJS lacks. */
const MODULE_URL = {
  banner: { js: "const moduleUrl = require('node:url').pathToFileURL(__filename).href;" },
  define: { 'import.meta.url': 'moduleUrl' }
}

/** Returns a plugin that replaces the modules that match by the code that `codeOf` returns. */
function replacing(name, filter, codeOf) {
  return {
    name,
    setup(context) {
      context.onResolve({ filter }, ({ path, namespace }) =>
        namespace === name ? { path, external: true } : { path, namespace: name }
      )
      context.onLoad({ filter, namespace: name }, ({ path }) => ({ contents: codeOf(path) }))
    }
  }
}

const PLUGINS = [
  // Only servers with files and supervised ports use native code, which Deno has to permit.
  replacing('native', /^(koffi|level)$/, () => 'module.exports = {}'),
  // Only TLS servers make certificates, and the library would double the client's size.
  replacing('certificates', /^(@peculiar\/x509|reflect-metadata)$/, () => 'module.exports = {}'),
  // An ES module has no `require`, so neither has an application that is bundled into one. Jest has
  // no `import()`.
  replacing(
    'builtin',
    /^node:/,
    name => `module.exports = process.getBuiltinModule?.('${name}') ?? require('${name}')`
  )
]

/** Options of all files. */
const COMMON = {
  bundle: true,
  platform: 'node',
  target: 'node20.15',
  // Names stay, for stack traces.
  minifySyntax: true,
  minifyWhitespace: true,
  lineLimit: 200,
  logLevel: 'warning'
}
/** Plugins import the client from the server's package here, and from its own one when published. */
const CLIENT_NAME = { ledgermq: 'ledgermq-client' }

/**
 * Joins the compiled module `entry` and what it imports into the folder `build/<name>`: one file,
 * and one of types. It is CommonJS, which every version and tool can load; a second file hands the
 * same module to `import`, so that an application that uses both has one copy of each class.
 */
function joinPackage(name, entry, options, manifest) {
  return inFolder(name, manifest, async folder => {
    const from = { entryPoints: [`build/${entry}.js`], outfile: `${folder}/index.js` }
    await build({ ...COMMON, ...from, format: 'cjs', plugins: PLUGINS, ...options })
    writeFileSync(`${folder}/index.mjs`, "export * from './index.js'\n")
    writeFileSync(`${folder}/index.d.ts`, joinTypes(`build/${entry}.d.ts`))
    writeFileSync(`${folder}/index.d.mts`, "export * from './index.js'\n")
  })
}

/** The same for a framework's plugin, in both formats, because frameworks have one or the other. */
function joinPlugin(name) {
  const entry = `build/packages/${name}/index`
  return inFolder(name, ownManifest(name, { 'ledgermq-client': version }), async folder => {
    const types = joinTypes(`${entry}.d.ts`, CLIENT_NAME)
    for (const [format, ending] of [
      ['cjs', 'js'],
      ['esm', 'mjs']
    ]) {
      const outfile = `${folder}/index.${ending}`
      const options = { format, packages: 'external', alias: CLIENT_NAME }
      await build({ ...COMMON, entryPoints: [`${entry}.js`], outfile, ...options })
      writeFileSync(`${folder}/index.d.${ending.replace('js', 'ts')}`, types)
    }
  })
}

/** Makes the folder `build/<name>` anew. It is replaced when all files are there. */
async function inFolder(name, manifest, write) {
  const folder = `build/${name}`
  const next = `${folder}.new`
  rmSync(next, { recursive: true, force: true })
  mkdirSync(next, { recursive: true })
  await write(next)
  writeFileSync(`${next}/package.json`, `${JSON.stringify(manifest, null, 2)}\n`)
  if (existsSync(`packages/${name}/README.md`)) {
    copyFileSync(`packages/${name}/README.md`, `${next}/README.md`)
    for (const file of ['LICENSE', 'NOTICE']) copyFileSync(file, `${next}/${file}`)
  }
  rmSync(folder, { recursive: true, force: true })
  renameSync(next, folder)
}

/** Returns the manifest of a package of its own: packages/<name>/package.json, with this version. */
function ownManifest(name, dependencies) {
  return {
    ...JSON.parse(readFileSync(`packages/${name}/package.json`, 'utf8')),
    type: 'commonjs',
    version,
    main: './index.js',
    types: './index.d.ts',
    exports: {
      '.': {
        import: { types: './index.d.mts', default: './index.mjs' },
        require: { types: './index.d.ts', default: './index.js' }
      },
      './package.json': './package.json'
    },
    sideEffects: false,
    dependencies
  }
}

await Promise.all([
  joinPackage(
    'client',
    'src/client/index',
    { logOverride: { 'empty-import-meta': 'silent' } },
    ownManifest('client')
  ),
  joinPackage(
    'testing',
    'src/testing/index',
    { packages: 'external', supported: { 'dynamic-import': false }, ...MODULE_URL },
    { type: 'commonjs' }
  ),
  joinPlugin('nestjs'),
  joinPlugin('fastify')
])
