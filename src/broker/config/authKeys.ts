import {
  ascii,
  booleanKey,
  type Keys,
  passwordKey,
  protecting,
  stringKey
} from '../../protocol/index.ts'

/** Keys of access control: aclEnable of 4.9, AuthConfig of 5.3. */
export const authKeys = {
  aclEnable: protecting(
    booleanKey(
      false,
      'start',
      'Clients sign their requests, and may do what conf/plain_acl.yml and conf/acl/*.yml below rocketmqHome allow them.'
    )
  ),
  authenticationEnabled: protecting(
    booleanKey(
      false,
      'start',
      'Clients sign their requests as users created with mqadmin createUser.'
    )
  ),
  authorizationEnabled: protecting(
    booleanKey(false, 'start', 'Users may do what the policies of mqadmin createAcl allow them.')
  ),
  authenticationWhitelist: stringKey(
    '',
    'start',
    'Request codes that need no signature, separated by commas.'
  ),
  authorizationWhitelist: stringKey(
    '',
    'start',
    'Request codes that need no policy, separated by commas.'
  ),
  trustRestoredUsers: booleanKey(
    false,
    'start',
    'A restored broker serves the users of its backup if no other group of its cluster runs.'
  ),
  initAuthenticationUser: passwordKey(
    'start',
    'A super user that is created once, and stays deleted if it is deleted: {"username":"…","password":"…"}.'
  ),
  innerClientAuthenticationCredentials: ascii(
    passwordKey(
      'start',
      'A second super user: {"accessKey":"…","secretKey":"…"}. The broker signs its requests to name servers and other groups with it.'
    )
  ),
  serverCredentials: passwordKey(
    'start',
    'Super users for proxies, gateways and consoles, each created once: {"proxy-1":"<password>",…}.'
  )
} as const satisfies Keys
