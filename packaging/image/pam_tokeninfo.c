/*
 * A PAM module that takes the password for an OAuth access token, and asks the identity provider whose it is.
 *
 *   auth required pam_tokeninfo.so [ca=FILE] URL FIELD [KEY=VALUE]...
 *
 * A login succeeds only if GET URL+token answers 200 with a JSON object in which FIELD is the user's name and each KEY has its VALUE.
 * Every other outcome refuses it. The reason goes to pam_error, which PostgreSQL logs and does not send to the client. No reason quotes
 * the URL or the answer: both can contain the token. Each login asks the provider anew, and sends the token only once its certificate is verified.
 *
 * pam_exec cannot do this job, because it cuts a password to 511 bytes and most JWTs are longer, some by several kilobytes.
 */
#include <curl/curl.h>
#include <json-c/json.h>
#include <security/pam_ext.h>
#include <security/pam_modules.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* A login that waits occupies one of max_connections. */
#define DEADLINE_MS 5000L
#define MAX_ANSWER_BYTES (256 * 1024)

struct answer {
  size_t length;
  char text[MAX_ANSWER_BYTES + 1];
};

/* PostgreSQL logs the reason after "error from underlying PAM layer: OAuth:". */
#define REFUSE(pam, ...) (pam_error(pam, "OAuth: " __VA_ARGS__), false)

static size_t append(char *piece, size_t size, size_t count, void *target) {
  struct answer *answer = target;
  size_t bytes = size * count;
  if (bytes > MAX_ANSWER_BYTES - answer->length) return CURL_WRITEFUNC_ERROR;
  memcpy(answer->text + answer->length, piece, bytes);
  answer->length += bytes;
  return bytes;
}

/* libcurl verifies the certificate and the host name, and follows no redirect, unless it is told otherwise. */
static CURLcode get(CURL *curl, const char *url, const char *ca, struct answer *answer, char *error) {
  CURLcode code;
  if ((code = curl_easy_setopt(curl, CURLOPT_URL, url)) ||
      (code = curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "https")) ||
      (code = curl_easy_setopt(curl, CURLOPT_PATH_AS_IS, 1L)) ||
      (code = curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, DEADLINE_MS)) ||
      /* Else the deadline would wait for a DNS lookup that hangs. Its thread is why the module is linked with -z nodelete. */
      (code = curl_easy_setopt(curl, CURLOPT_QUICK_EXIT, 1L)) ||
      /* The signals are PostgreSQL's. */
      (code = curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L)) ||
      (code = curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, append)) ||
      (code = curl_easy_setopt(curl, CURLOPT_WRITEDATA, answer)) ||
      (code = curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, error)) ||
      (ca && (code = curl_easy_setopt(curl, CURLOPT_CAINFO, ca))))
    return code;
  return curl_easy_perform(curl);
}

static bool ask(pam_handle_t *pam, const char *prefix, const char *ca, const char *token, struct answer *answer) {
  char error[CURL_ERROR_SIZE] = "", *url;
  long status = 0;
  CURLcode code = CURLE_OUT_OF_MEMORY;
  CURL *curl = curl_easy_init();
  /* Escaped, a token cannot add a parameter or choose another path. */
  char *escaped = curl ? curl_easy_escape(curl, token, 0) : NULL;
  if (escaped && asprintf(&url, "%s%s", prefix, escaped) >= 0) {
    code = get(curl, url, ca, answer, error);
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    free(url);
  }
  curl_free(escaped);
  curl_easy_cleanup(curl);
  if (code == CURLE_WRITE_ERROR) return REFUSE(pam, "the provider's answer is longer than %d bytes", MAX_ANSWER_BYTES);
  if (code != CURLE_OK) return REFUSE(pam, "no answer from the provider: %s", *error ? error : curl_easy_strerror(code));
  return status == 200 || REFUSE(pam, "the provider answered with HTTP status %ld", status);
}

/* Returns NULL unless the whole answer is one JSON object. */
static json_object *parse(const struct answer *answer) {
  json_tokener *parser = json_tokener_new();
  if (!parser) return NULL;
  json_tokener_set_flags(parser, JSON_TOKENER_STRICT);
  json_object *claims = json_tokener_parse_ex(parser, answer->text, (int)answer->length);
  bool is_whole = json_tokener_get_parse_end(parser) == answer->length;
  json_tokener_free(parser);
  if (is_whole && json_object_is_type(claims, json_type_object)) return claims;
  json_object_put(claims);
  return NULL;
}

static bool has_text(json_object *claims, const char *key, const char *wanted) {
  json_object *value = json_object_object_get(claims, key);
  /* A JSON string can contain a zero byte. */
  return json_object_is_type(value, json_type_string) && (size_t)json_object_get_string_len(value) == strlen(wanted) &&
         strcmp(json_object_get_string(value), wanted) == 0;
}

/* Some providers answer 200 for a token that has ended, and say so in the object: `active` is false, or `exp` or `expires_in` has passed. */
static bool has_ended(json_object *claims) {
  json_object *active = json_object_object_get(claims, "active");
  json_object *left = json_object_object_get(claims, "expires_in");
  json_object *end = json_object_object_get(claims, "exp");
  /* Compared as text, since json-c takes the string "false" for true. */
  return (active && strcmp(json_object_get_string(active), "true") != 0) || (left && json_object_get_double(left) <= 0) ||
         (end && json_object_get_double(end) <= (double)time(NULL));
}

static bool meets(pam_handle_t *pam, json_object *claims, const char *condition) {
  const char *sign = strchr(condition, '=');
  char *key = sign ? strndup(condition, (size_t)(sign - condition)) : NULL;
  bool is_met = key && has_text(claims, key, sign + 1);
  free(key);
  return is_met || REFUSE(pam, "the token does not have %s", condition);
}

static bool judge(pam_handle_t *pam, json_object *claims, const char *user, const char *field, int count, const char **conditions) {
  if (!claims) return REFUSE(pam, "the provider's answer is not a JSON object");
  if (has_ended(claims)) return REFUSE(pam, "the token has expired or is not active");
  if (!has_text(claims, field, user)) return REFUSE(pam, "the token's %s is not the name of the role", field);
  for (int i = 0; i < count; i++)
    if (!meets(pam, claims, conditions[i])) return false;
  return true;
}

int pam_sm_authenticate(pam_handle_t *pam, int flags, int argc, const char **argv) {
  (void)flags;
  const char *ca = NULL, *user = NULL, *token = NULL;
  if (argc > 0 && strncmp(argv[0], "ca=", 3) == 0) {
    ca = *argv++ + 3;
    argc--;
  }
  if (argc < 2) return PAM_SERVICE_ERR;
  if (pam_get_user(pam, &user, NULL) != PAM_SUCCESS || !user || !*user) return PAM_USER_UNKNOWN;
  if (pam_get_authtok(pam, PAM_AUTHTOK, &token, NULL) != PAM_SUCCESS || !token || !*token) return PAM_AUTH_ERR;
  struct answer *answer = calloc(1, sizeof *answer);
  if (!answer) return PAM_BUF_ERR;
  bool is_accepted = false;
  if (ask(pam, argv[0], ca, token, answer)) {
    json_object *claims = parse(answer);
    is_accepted = judge(pam, claims, user, argv[1], argc - 2, argv + 2);
    json_object_put(claims);
  }
  free(answer);
  return is_accepted ? PAM_SUCCESS : PAM_AUTH_ERR;
}
