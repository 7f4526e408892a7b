// Follows the recipes for Python word for word, and the part of its page about Django.

import assert from "node:assert/strict";
import { followPage } from "tidegate-test-support/follow-page";
import { test } from "vitest";
import { PYTHON } from "./drivers.ts";

const python = PYTHON.map((word) => `'${word}'`).join(" ");

/** Prints the key of a signed-in user, and that of an anonymous one. */
const DJANGO = `
import django
from django.conf import settings
settings.configure()
django.setup()
from types import SimpleNamespace
from django.http import HttpResponse
from django.test import RequestFactory
from limits import limit
for name in "grace", "":
    request = RequestFactory().get("/")
    request.user = SimpleNamespace(get_username=lambda: name)
    print(limit(lambda request: HttpResponse(request.rate_limit.key))(request).text)
`;

/** Prints the keys of three requests: with a right token, with a wrong one, and without any. */
const REST_FRAMEWORK = `
import django
from django.conf import settings
settings.configure(
    SECRET_KEY="test", ALLOWED_HOSTS=["*"], ROOT_URLCONF=__name__,
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "rest_framework.authtoken"],
    MIDDLEWARE=[
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
        "limits.limit",
    ],
    REST_FRAMEWORK={"DEFAULT_AUTHENTICATION_CLASSES": ["rest_framework.authentication.TokenAuthentication"]},
)
django.setup()
from django.contrib.auth.models import User
from django.core.management import call_command
from django.test import Client
from django.urls import path
from rest_framework.authtoken.models import Token
from rest_framework.decorators import api_view
from rest_framework.response import Response
call_command("migrate", verbosity=0)
urlpatterns = [path("", api_view()(lambda _: Response()))]
token = Token.objects.create(user=User.objects.create(username="ada"))
for value in f"Token {token}", "Token wrong", "":
    print(Client().get("/", headers={"Authorization": value}).wsgi_request.rate_limit.key)
`;

test("the recipes print their results, and the admin commands still work", () =>
  followPage("docs/recipes/python.md", async (terminal, block) => {
    await terminal.write("tidegate.yaml", block("policies:"));
    const [newToken, printToken, serve] = block("tidegate serve")
      .replaceAll("npx ", "")
      .split("\n");
    await terminal.start(`${newToken}; ${printToken} > token\n${serve}`);

    await terminal.write("recipes.py", block("def log_in") + block("def spend"));
    assert.equal(await terminal.run(`${python} recipes.py`), block("429 429") + block("pro 801"));
    assert.match(await terminal.run("TIDEGATE_TOKEN=$(cat token) tidegate top"), /pair|api/);

    // The programs of the start page run in the same terminal, against the same service.
    await followPage("docs/start/python.md", async (_, startBlock) => {
      const djangoLimit = startBlock("tidegate_client.django import");
      await terminal.write("limits.py", djangoLimit);
      await terminal.write("views.py", DJANGO);
      assert.equal(await terminal.run(`${python} views.py`), "grace\n127.0.0.1\n");

      // Django's middleware does not know the user of a token, until the page's `user_of` is added.
      await terminal.write("api.py", REST_FRAMEWORK);
      assert.equal(await terminal.run(`${python} api.py`), "127.0.0.1\n".repeat(3));

      await terminal.write("limits.py", djangoLimit + startBlock("def user_of"));
      assert.equal(await terminal.run(`${python} api.py`), "ada\n127.0.0.1\n127.0.0.1\n");
    });
  }));
