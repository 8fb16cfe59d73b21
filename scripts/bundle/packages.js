// Bundles the packages that applications import: packages.js --code, and then packages.js --types
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync
} from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { exportsOf, joinTypes } from './types.js'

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

/** Lets the bundler drop the unused modules of `protocol` and `platform`: none acts on import. */
const PURE_MODULES = {
  name: 'pure',
  setup(context) {
    context.onResolve({ filter: /^\./ }, ({ path, resolveDir }) => {
      const file = join(resolveDir, path)
      const isPure = /\/build\/src\/(protocol|platform)\//.test(file)
      return isPure ? { path: file, sideEffects: false } : null
    })
  }
}

const PLUGINS = [
  PURE_MODULES,
  // Only servers with files and supervised ports use native code, which Deno has to permit.
  replacing('native', /^(koffi|level|@node-rs\/crc32)$/, () => 'module.exports = {}'),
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

const DECODER = /^@exodus\/bytes\//
/** Bundles the decoder, an ES module that neither Jest nor Node.js before 20.19 can `require`. */
const BUNDLED_DECODER = {
  name: 'decoder',
  setup(context) {
    context.onResolve({ filter: DECODER }, ({ path }) => ({
      path: fileURLToPath(import.meta.resolve(path))
    }))
  }
}
/** The client reads only PEM files, as UTF-8: the decoder of UTF-16 would add 20 KB. */
const UTF8_ONLY = replacing(
  'decoder',
  DECODER,
  () =>
    'export const legacyHookDecode = bytes => new TextDecoder().decode(bytes), getBOMEncoding = () => null'
)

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

const FRAMEWORKS = ['nestjs', 'fastify']

const CLIENT_SOURCE = 'src/client/package'
/** The client's files, and the modules in that folder that list their names. */
const CLIENT_FILES = { index: 'main', rocketmq: 'rocketmq', admin: 'admin' }
/** Classes that the main entry point exports as deprecated, and their own subpaths. */
const MOVED = {
  Admin: 'admin',
  Producer: 'rocketmq',
  PushConsumer: 'rocketmq',
  TransactionProducer: 'rocketmq'
}

/**
 * Joins the compiled module `entry` and what it imports into `<path>.js`. It is CommonJS, which
 * every version and tool can load.
 */
async function joinModule(path, entry, options) {
  const from = { entryPoints: [`build/${entry}.js`], outfile: `${path}.js` }
  await build({ ...COMMON, ...from, format: 'cjs', plugins: PLUGINS, ...options })
}

/** Hands a CommonJS file to `import`, so that an application that uses both loads it once. */
function writeImport(folder, file) {
  for (const ending of ['mjs', 'd.mts'])
    writeFileSync(`${folder}/${file}.${ending}`, `export * from './${file}.js'\n`)
}

/** Returns the names that a compiled module exports. */
async function valuesOf(path) {
  const options = { bundle: true, external: ['*'], format: 'esm', metafile: true, write: false }
  const { metafile } = await build({ entryPoints: [path], ...options })
  return Object.values(metafile.outputs)[0].exports
}

/** Writes an entry point that re-exports `values` from the bundle. */
function writeEntryPoint(folder, file, values) {
  // Node.js finds the names for `import` only in assignments of this form.
  const code = values.map(name => `exports.${name} = bundle.${name}\n`)
  const head = "Object.defineProperty(exports, '__esModule', { value: true })\n"
  const load = "const bundle = require('./bundle.js')\n"
  writeFileSync(`${folder}/${file}.js`, `'use strict'\n${head}${load}${code.join('')}`)
  writeImport(folder, file)
}

/** Returns the types of an entry point: `names` from the bundle, and `moved` as deprecated. */
function entryPointTypes(names, moved) {
  const types = [
    ...[...names].map(([name, isType]) => `${isType ? 'type ' : ''}${name}`),
    ...Object.entries(moved).map(
      ([name, subpath]) =>
        `/** @deprecated Import it from \`ledgermq-client/${subpath}\`. */ ${name}`
    )
  ]
  return `export {\n  ${types.join(',\n  ')}\n} from './bundle.js'\n`
}

function joinClient() {
  return inFolder('client', ownManifest('client', ['admin', 'rocketmq']), async folder => {
    const define = { BUNDLED_VERSION: JSON.stringify(version) }
    // Only servers keep files open, make certificates, open ports, or have a supervisor.
    const ofServers =
      /\/(realFile|certificate|openPort|connectionsByAddress|supervision|sharedConnections)\.js$/
    const plugins = [
      replacing('servers', ofServers, () => 'module.exports = {}'),
      UTF8_ONLY,
      ...PLUGINS
    ]
    const options = { define, plugins, logOverride: { 'empty-import-meta': 'silent' } }
    await joinModule(`${folder}/bundle`, `${CLIENT_SOURCE}/bundle`, options)
    for (const [file, module] of Object.entries(CLIENT_FILES)) {
      const values = await valuesOf(`build/${CLIENT_SOURCE}/${module}.js`)
      writeEntryPoint(folder, file, [...values, ...Object.keys(file === 'index' ? MOVED : {})])
    }
  })
}

function joinTesting() {
  return inFolder('testing', { type: 'commonjs' }, async folder => {
    const options = { packages: 'external', supported: { 'dynamic-import': false }, ...MODULE_URL }
    const plugins = [BUNDLED_DECODER, ...PLUGINS]
    await joinModule(`${folder}/index`, 'src/testing/index', { ...options, plugins })
    writeImport(folder, 'index')
  })
}

/** Joins a framework's plugin in both formats, because frameworks have one or the other. */
function joinPlugin(name) {
  const entry = `build/packages/${name}/index`
  return inFolder(name, ownManifest(name, [], { 'ledgermq-client': version }), async folder => {
    for (const [format, ending] of [
      ['cjs', 'js'],
      ['esm', 'mjs']
    ]) {
      const outfile = `${folder}/index.${ending}`
      const options = { format, packages: 'external', alias: CLIENT_NAME }
      await build({ ...COMMON, entryPoints: [`${entry}.js`], outfile, ...options })
    }
  })
}

/** Adds the types to the folders of all packages. */
function writeTypes() {
  writeFileSync('build/client/bundle.d.ts', joinTypes(`build/${CLIENT_SOURCE}/bundle.d.ts`))
  for (const [file, module] of Object.entries(CLIENT_FILES)) {
    const names = exportsOf(`build/${CLIENT_SOURCE}/${module}.d.ts`)
    writeFileSync(
      `build/client/${file}.d.ts`,
      entryPointTypes(names, file === 'index' ? MOVED : {})
    )
  }
  writeFileSync('build/testing/index.d.ts', joinTypes('build/src/testing/index.d.ts'))
  for (const name of FRAMEWORKS) {
    const types = joinTypes(`build/packages/${name}/index.d.ts`, CLIENT_NAME)
    for (const ending of ['ts', 'mts']) writeFileSync(`build/${name}/index.d.${ending}`, types)
  }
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
function ownManifest(name, subpaths, dependencies) {
  const targetsOf = file => ({
    import: { types: `./${file}.d.mts`, default: `./${file}.mjs` },
    require: { types: `./${file}.d.ts`, default: `./${file}.js` }
  })
  return {
    ...JSON.parse(readFileSync(`packages/${name}/package.json`, 'utf8')),
    type: 'commonjs',
    version,
    main: './index.js',
    types: './index.d.ts',
    exports: {
      '.': targetsOf('index'),
      ...Object.fromEntries(subpaths.map(file => [`./${file}`, targetsOf(file)])),
      './package.json': './package.json'
    },
    sideEffects: false,
    dependencies
  }
}

if (process.argv[2] === '--types') writeTypes()
else await Promise.all([joinClient(), joinTesting(), ...FRAMEWORKS.map(joinPlugin)])
