export { noteRestore, SiteFile } from './siteFile.ts'
export { Sites } from './sites.ts'
