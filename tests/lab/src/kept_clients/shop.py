"""A shop in Django. It keeps its connections to the PgBouncer of its own host."""

import os
import socket

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection, transaction
from django.http import HttpRequest, HttpResponse
from django.urls import path

DATABASE = {
    "ENGINE": "django.db.backends.postgresql",
    "HOST": "127.0.0.1",
    "PORT": 6432,
    "NAME": os.environ["PGUSER"],
    "CONN_MAX_AGE": 600,
    "DISABLE_SERVER_SIDE_CURSORS": True,
}
settings.configure(
    SECRET_KEY="lab",
    ALLOWED_HOSTS=["*"],
    ROOT_URLCONF=__name__,
    TIME_ZONE="UTC",
    USE_I18N=False,
    DATABASES={"default": DATABASE},
)


def order(request: HttpRequest) -> HttpResponse:
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("insert into kept_requests (n) values (1)")
        cursor.execute("select pg_sleep(0.02)")
    return HttpResponse(socket.gethostname())


urlpatterns = [path("order", order)]
application = get_wsgi_application()
