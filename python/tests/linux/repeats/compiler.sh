# Compilers write dates and temporary names into programs, and Fortran seeds itself.
set -eu
cat >/tmp/draws.f90 <<'END'
real(8) :: x(3), seconds
call random_number(x)
call cpu_time(seconds)
print *, exp(x), seconds
end
END
cat >/tmp/draws.cpp <<'END'
#include <cstdio>
#include <random>
int main() { std::printf("%s %s %u\n", __DATE__, __TIME__, std::random_device()()); }
END
x86_64-conda-linux-gnu-gfortran -g /tmp/draws.f90 -o fortran
x86_64-conda-linux-gnu-g++ -g /tmp/draws.cpp -o cpp
./fortran
./cpp
