import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/**
 * Types for compilers with few libraries: none of Node.js, or none of the browser. Each is the real
 * one where the application has it.
 */
const GLOBALS = {
  Buffer: `/** Node.js' \`Buffer\`; its bytes where the types of Node.js are missing. */
type Buffer = typeof globalThis extends { Buffer: { isBuffer(value: any): value is infer Real } }
    ? Real : Uint8Array & { toString(encoding?: string, start?: number, end?: number): string };
`,
  AbortSignal: `type AbortSignal = typeof globalThis extends { AbortSignal: { prototype: infer Real } }
    ? Real : { readonly aborted: boolean; readonly reason: any };
`
}
/** Internal classes whose members would bring the types of all requests with them. */
const HIDDEN = ['Caller', 'NameServers']
const STATEMENT = /^(?:import|export|declare|type|interface|class|abstract|const|function|enum)\b/
const DECLARATION =
  /^(?:export )?(?:declare )?(?:abstract )?(?:class|interface|type|const|function|enum) ([\w$]+)/
const VALUE_NAME = /^((?:declare )?(?:const|function) )[\w$]+/gm
/** Comments and texts, which stay as they are; types of an import; names, with a qualified one. */
const TOKENS =
  /\/\*[\s\S]*?\*\/|'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|import\("([^"]+)"\)\.([\w$]+)|(?<![\w$.])(typeof )?([A-Za-z_$][\w$]*)(?:\.([A-Za-z_$][\w$]*))?(\??:)?/g

/**
 * Joins the declarations that a module's exports need into one file, which needs no other types
 * than those of the packages that it imports. The compiler writes one file for each module;
 * tools that join them need its former JavaScript API, which version 7 lacks. `packageNames` says
 * what imported packages are called for the reader of the joined file.
 */
export function joinTypes(entry, packageNames = {}) {
  const files = new Map()
  const used = new Map()
  const names = new Map()
  const written = new Set()
  const packages = new Map()
  const globals = new Set()

  const read = path => {
    const file = files.get(path) ?? parse(path)
    files.set(path, file)
    return file
  }

  /** Returns the declaration behind an exported name, `package` for one of another package. */
  const exported = (path, name) => {
    const file = read(path)
    const from = file.exports.get(name)
    if (from !== undefined) return from.path === null ? local(path, from.name) : imported(from)
    for (const star of file.stars) {
      const found = exported(star.path, name)
      if (found !== null) return found
    }
    return null
  }
  const imported = from =>
    from.package === undefined
      ? exported(from.path, from.name)
      : { package: from.package, name: from.name, key: `${from.package} ${from.name}` }
  const local = (path, name) => {
    const file = read(path)
    if (file.types.has(name) || file.values.has(name)) {
      return { path, name, key: `${path} ${name}` }
    }
    const from = file.imports.get(name)
    return from === undefined || from.name === '*' ? null : imported(from)
  }

  /** Returns the declaration's name in the joined file. */
  const nameOf = (found, wanted = found.name) => {
    const known = used.get(found.key)
    if (known !== undefined) return known
    let name = wanted
    for (let i = 1; names.has(name); i++) name = `${wanted}$${i}`
    names.set(name, '')
    used.set(found.key, name)
    if (found.package !== undefined) {
      const member = name === found.name ? name : `${found.name} as ${name}`
      packages.set(found.package, [...(packages.get(found.package) ?? []), member])
    }
    return name
  }
  /** The same, and makes the joined file hold it. */
  const use = (found, isValue) => {
    const name = nameOf(found)
    if (found.package !== undefined) return name
    const { types, values } = read(found.path)
    // A name may stand for both: the value is left out where only the type is asked for.
    const side = values.has(found.name) && (isValue || !types.has(found.name)) ? values : types
    for (const declarations of new Set([types, side])) {
      const text = declarations.get(found.name)
      const key = `${found.key} ${declarations === types}`
      if (text === undefined || written.has(key)) continue
      written.add(key)
      // `rewrite` takes the name of a constant or function for that of a member.
      const joined = rewrite(found.path, text).replace(VALUE_NAME, (_, keyword) => keyword + name)
      names.set(name, names.get(name) + joined)
    }
    return name
  }
  const rewrite = (path, text) =>
    text.replace(TOKENS, (token, module, member, before = '', first, second, colon = '') => {
      if (module !== undefined) return use(exported(pathOf(path, module), member), false)
      if (first === undefined || colon !== '') return token
      // Only types, and values behind `typeof`, refer to declarations.
      const isValue = before !== ''
      if (!isValue && !/^[A-Z]/.test(first)) return token
      const space = read(path).imports.get(first)
      if (second !== undefined && space?.name === '*') {
        return before + use(exported(space.path, second), isValue)
      }
      const target = local(path, first)
      if (target === null && first in GLOBALS) globals.add(first)
      const name = target === null ? first : use(target, isValue)
      return before + name + (second === undefined ? '' : `.${second}`)
    })

  const list = []
  const all = [...exportedNames(entry, read)].map(([name, isType]) => {
    const found = exported(entry, name)
    if (found === null) throw new Error(`${entry} exports ${name}, which no file declares`)
    nameOf(found, name)
    return { name, isType, found }
  })
  for (const { name, isType, found } of all) {
    const as = use(found, !isType)
    list.push(`${isType ? 'type ' : ''}${as === name ? name : `${as} as ${name}`}`)
  }
  const augmentations = read(entry).augmentations.map(text => rewrite(entry, text))
  const imports = [...packages].map(
    ([name, members]) =>
      `import { ${members.sort().join(', ')} } from '${packageNames[name] ?? name}';\n`
  )
  return [
    '/// <reference lib="esnext.disposable" />\n',
    ...imports,
    ...[...globals].map(name => GLOBALS[name]),
    ...names.values(),
    ...augmentations,
    `export { ${list.sort((a, b) => (a < b ? -1 : 1)).join(', ')} };\n`
  ].join('')
}

/** Returns the names that a file exports, and whether each is exported as a type only. */
export function exportsOf(path) {
  return exportedNames(path, parse)
}

function exportedNames(path, read) {
  const { exports, stars } = read(path)
  const names = new Map()
  for (const star of stars) {
    for (const [name, isType] of exportedNames(star.path, read)) {
      names.set(name, isType || star.isType)
    }
  }
  for (const [name, { isType }] of exports) names.set(name, isType)
  return names
}

function pathOf(from, module) {
  return join(dirname(from), module.replace(/\.[jt]s$/, '.d.ts'))
}

/** Reads a file of the compiler: statements begin at the start of a line, other lines do not. */
function parse(path) {
  const file = {
    types: new Map(),
    values: new Map(),
    imports: new Map(),
    exports: new Map(),
    stars: [],
    augmentations: []
  }
  let comment = ''
  let statement = ''
  const end = () => {
    if (statement !== '') take(file, path, statement, comment)
    if (statement !== '') comment = ''
    statement = ''
  }
  let inComment = false
  for (const line of readFileSync(path, 'utf8').split('\n')) {
    if (line.startsWith('/*')) {
      end()
      comment = ''
      inComment = true
    }
    if (inComment) {
      comment += `${line}\n`
      inComment = !line.endsWith('*/')
    } else if (STATEMENT.test(line)) {
      end()
      statement = `${line}\n`
    } else if (line !== '') statement += `${line}\n`
  }
  end()
  return file
}

function take(file, path, statement, comment) {
  const [, keyword, type, what, module] =
    /^(import|export) (type )?(\*(?: as [\w$]+)?|\{[^}]*\})(?: from '([^']+)')?;/.exec(statement) ??
    []
  if (statement.startsWith('declare module ')) {
    file.augmentations.push(comment + statement)
    return
  }
  if (keyword === undefined) {
    const name = DECLARATION.exec(statement)?.[1]
    if (name === undefined) throw new Error(`${path}: cannot join ${statement}`)

    const isHidden = HIDDEN.includes(name)
    const text =
      comment +
      (isHidden ? `declare class ${name} {\n    #private;\n}\n` : statement.replace(/^export /, ''))
    const isValue = /^(?:export )?(?:declare )?(?:const|function) /.test(statement)
    const declarations = isValue ? file.values : file.types
    declarations.set(name, (declarations.get(name) ?? '') + text)
    const isType = /^(?:export )?(?:interface|type) /.test(statement) && !file.values.has(name)
    if (statement.startsWith('export ')) file.exports.set(name, { path: null, name, isType })
    return
  }
  const from =
    module === undefined
      ? { path: null }
      : module.startsWith('.')
        ? { path: pathOf(path, module) }
        : { package: module }
  if (what === '*') {
    file.stars.push({ ...from, isType: type !== undefined })
    return
  }
  if (what.startsWith('*')) {
    file.imports.set(what.slice('* as '.length), { ...from, name: '*' })
    return
  }
  for (const part of what.slice(1, -1).split(',')) {
    const isType = type !== undefined || part.trim().startsWith('type ')
    const [name, as = name] = part
      .trim()
      .replace(/^type /, '')
      .split(' as ')
    if (name === '') continue
    if (keyword === 'import') file.imports.set(as, { ...from, name })
    else file.exports.set(as, { ...from, name, isType })
  }
}
