/* An OAuth validator for tests. A valid token is the parameter test_validator.secret, followed by the name of its owner. */
#include "postgres.h"
#include "fmgr.h"
#include "libpq/oauth.h"
#include "utils/guc.h"

PG_MODULE_MAGIC;

static bool validate(const ValidatorModuleState *state, const char *token, const char *role, ValidatorModuleResult *result) {
  const char *secret = GetConfigOption("test_validator.secret", false, false);
  result->authorized = strncmp(token, secret, strlen(secret)) == 0;
  result->authn_id = result->authorized ? pstrdup(token + strlen(secret)) : NULL;
  return true;
}

const OAuthValidatorCallbacks *_PG_oauth_validator_module_init(void) {
  static const OAuthValidatorCallbacks callbacks = {.magic = PG_OAUTH_VALIDATOR_MAGIC, .validate_cb = validate};
  return &callbacks;
}
